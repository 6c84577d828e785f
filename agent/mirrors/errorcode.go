package mirrors

import (
	"syncagent/agent/api"
	"syncagent/agent/kv"
)

// codeOf returns the API's code for an error, whether it comes from the store or from a call over HTTP. It is empty for nil.
func codeOf(err error) api.Code {
	if err == nil {
		return ""
	}
	return kv.ErrorOf(err).Code
}
