package lives

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
)

// calls are all calls of the API, by names such as KV.Put.
var calls = func() map[string]protoreflect.MethodDescriptor {
	all := map[string]protoreflect.MethodDescriptor{}
	services := apiv1.File_agent_api_v1_syncagent_proto.Services()
	for i := range services.Len() {
		methods := services.Get(i).Methods()
		for j := range methods.Len() {
			all[string(services.Get(i).Name())+"."+string(methods.Get(j).Name())] = methods.Get(j)
		}
	}
	return all
}()

func isCall(name string) bool { return calls[name] != nil }

const servicePrefix = "/syncagent.v1."

// callOf returns the name of the call that a request makes.
func callOf(r *http.Request) string {
	return strings.Replace(strings.TrimPrefix(r.URL.Path, servicePrefix), "/", ".", 1)
}

// call makes a call with a request in JSON, as a program without the Go client would. The result has the answers as its output. A stream
// that has not ended after half a minute of silence is left.
func (m *machine) call(name, request string) result {
	m.t.Helper()
	streams := calls[name].IsStreamingServer() || calls[name].IsStreamingClient()
	body, kind := []byte(request), "application/json"
	if streams {
		body, kind = append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(body))), body...), "application/connect+json"
	}
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://agent"+servicePrefix+strings.Replace(name, ".", "/", 1), bytes.NewReader(body))
	must(m.t, err)
	r.Header.Set("Content-Type", kind)
	answer, err := m.RoundTrip(r)
	if err != nil && streams && ctx.Err() != nil {
		return result{line: name + " " + request}
	}
	must(m.t, err)
	defer answer.Body.Close()
	data, err := io.ReadAll(answer.Body)
	if ctx.Err() == nil {
		must(m.t, err)
	}
	out := result{line: name + " " + request}
	switch {
	case answer.StatusCode != http.StatusOK:
		out.code, out.stderr = cli.ExitError, string(data)
	case streams:
		out.stdout, out.stderr = readStream(data)
		if out.stderr != "" {
			out.code = cli.ExitError
		}
	default:
		out.stdout = string(data)
	}
	return out
}

// readStream returns the messages of a stream of the Connect protocol, one on each line, and the error that ended it.
func readStream(data []byte) (messages, failure string) {
	const head, endOfStream = 5, 2
	for len(data) >= head {
		flags, end := data[0], head+int(binary.BigEndian.Uint32(data[1:]))
		message := data[head:end]
		data = data[end:]
		if flags&endOfStream == 0 {
			messages += string(message) + "\n"
			continue
		}
		var last struct{ Error json.RawMessage }
		if err := json.Unmarshal(message, &last); err != nil {
			return messages, err.Error()
		}
		failure = string(last.Error)
	}
	return messages, failure
}
