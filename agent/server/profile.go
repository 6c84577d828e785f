package server

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"os"
	"runtime"
	"runtime/pprof"
	"runtime/trace"
	"strconv"
	"strings"
	"time"

	"syncagent/agent/api"
	"syncagent/internal/sys/pause"
)

// This file serves Go's profiler at the addresses that `go tool pprof` knows. Importing net/http/pprof would also publish it on
// http.DefaultServeMux, without a login, in every program that embeds the agent.

const (
	profilePrefix = "/debug/pprof"
	maxRecording  = 3600    // seconds
	maxAddresses  = 1 << 20 // bytes of a request for symbols
)

// profile serves what Go's profiler knows. It shows memory, and slows the agent.
func profile(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	var err error
	switch name := strings.Trim(strings.TrimPrefix(r.URL.Path, profilePrefix), "/"); name {
	case "":
		fmt.Fprintln(w, "cmdline\nprofile\nsymbol\ntrace")
		for _, p := range pprof.Profiles() {
			fmt.Fprintln(w, p.Name())
		}
	case "cmdline":
		fmt.Fprint(w, strings.Join(os.Args, "\x00")) //nolint:gosec // the answer is plain text
	case "profile":
		err = recordFor(w, r, "30", pprof.StartCPUProfile, pprof.StopCPUProfile)
	case "trace":
		err = recordFor(w, r, "1", trace.Start, trace.Stop)
	case "symbol":
		err = writeSymbols(w, r)
	default:
		err = writeProfile(w, r, name)
	}
	if err != nil {
		writeHTTPError(w, err)
	}
}

// recordFor runs a recorder for the seconds of the request.
func recordFor(w http.ResponseWriter, r *http.Request, usual string, start func(io.Writer) error, stop func()) error {
	seconds, err := strconv.ParseFloat(cmp.Or(r.FormValue("seconds"), usual), 64)
	valid := err == nil && seconds > 0 && seconds <= maxRecording
	if !valid {
		return api.Errorf(api.CodeBadRequest, "seconds: want a number above 0, up to %d", maxRecording)
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	if err := start(w); err != nil {
		return api.Errorf(api.CodePrecondition, "start the recording: %w", err)
	}
	defer stop()
	pause.For(r.Context(), time.Duration(seconds*float64(time.Second)))
	return nil
}

// writeProfile serves a profile that the runtime keeps at all times, such as heap or goroutine.
func writeProfile(w http.ResponseWriter, r *http.Request, name string) error {
	p := pprof.Lookup(name)
	if p == nil {
		return api.Errorf(api.CodeNotFound, "no such profile").WithHint("%s/ lists them", profilePrefix)
	}
	if r.FormValue("seconds") != "" {
		return api.Errorf(api.CodeBadRequest, "seconds is only for profile and trace").WithHint("fetch this profile twice, and compare with `go tool pprof -diff_base`")
	}
	if gc, _ := strconv.Atoi(r.FormValue("gc")); gc > 0 {
		runtime.GC()
	}
	debug, _ := strconv.Atoi(r.FormValue("debug"))
	if debug == 0 {
		w.Header().Set("Content-Type", "application/octet-stream")
	}
	_ = p.WriteTo(w, debug) // the caller has gone
	return nil
}

// writeSymbols names the functions at some addresses, which are separated by "+".
func writeSymbols(w http.ResponseWriter, r *http.Request) error {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxAddresses))
	if err != nil {
		return api.Errorf(api.CodeBadRequest, "read the addresses: %w", err)
	}
	fmt.Fprintln(w, "num_symbols: 1") // pprof only asks whether there are any
	for word := range strings.SplitSeq(cmp.Or(string(body), r.URL.RawQuery), "+") {
		address, _ := strconv.ParseUint(word, 0, 64)
		if f := runtime.FuncForPC(uintptr(address)); f != nil {
			fmt.Fprintf(w, "%#x %s\n", address, f.Name())
		}
	}
	return nil
}
