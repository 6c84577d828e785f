package inforce

import (
	"fmt"
	"strings"

	"syncagent/agent/api"
)

// NeedsRead adds the missing rule to the error of a preview that may not read what it compares. Any other error stays as it is.
func NeedsRead(err error, prefix string) error {
	if api.CodeOf(err) != api.CodeDenied {
		return err
	}
	e := api.ErrorOf(err)
	rule := fmt.Sprintf("a preview needs the rule `NAME %s read`, for the caller and for the host of its agent", prefix)
	return e.WithHint("%s", strings.TrimSpace(rule+"\n"+e.Hint))
}
