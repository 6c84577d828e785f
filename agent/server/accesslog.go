package server

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/server/access"
	"syncagent/internal/record"
)

// This file finds the paths that a request names, for the access log.

// maxLoggedPaths bounds the paths in a line. A write or a list names no more.
const maxLoggedPaths = record.MaxSlots

func requestAttrs(ctx context.Context, method string, paths []string, took time.Duration) []slog.Attr {
	attrs := []slog.Attr{slog.String("method", method), slog.String("caller", access.CallerOf(ctx).Name), slog.Duration("took", took)}
	if len(paths) > 0 {
		attrs = append(attrs, slog.Any("paths", paths))
	}
	return attrs
}

// pathsToLog returns the paths and prefixes of a request, if they are logged. Connect gives requests no type.
func (s *Server) pathsToLog(request any) []string {
	if !s.logPaths.Load() {
		return nil
	}
	switch r := request.(type) {
	case *apiv1.ListRequest:
		if len(r.GetPaths()) > 0 {
			return validPaths(r.GetPaths()...)
		}
		return validPaths(r.GetPrefix())
	case *apiv1.CountRequest:
		return validPaths(r.GetPrefix())
	case *apiv1.WatchRequest:
		return validPaths(r.GetPrefixes()...)
	case *apiv1.BatchRequest:
		return validPaths(pathsOfOps(r.GetOps())...)
	case *apiv1.RelayRequest:
		return validPaths(pathsOfEntries(r.GetEntries())...)
	case *apiv1.UploadRequest:
		return s.pathsToLog(r.GetPut())
	case interface{ GetPath() string }:
		if r.GetPath() != "" {
			return validPaths(r.GetPath())
		}
	}
	return nil
}

// rawPathsToLog is pathsToLog for a request of plain HTTP below a route.
func (s *Server) rawPathsToLog(r *http.Request, route string) []string {
	if !s.logPaths.Load() {
		return nil
	}
	if route == watchPrefix {
		request, _ := parseWatch(r) // a bad request has watched nothing
		return s.pathsToLog(request)
	}
	path, err := pathBelow(r.URL, route)
	if err != nil {
		return nil
	}
	return validPaths(path)
}

func pathsOfOps(ops []*apiv1.Op) (paths []string) {
	for _, op := range ops {
		if path := op.GetPut().GetPath() + op.GetDelete().GetPath(); path != "" { // it has only one of them
			paths = append(paths, path)
		}
	}
	return paths
}

func pathsOfEntries(entries [][]byte) (paths []string) {
	for _, encoded := range entries {
		if e, err := record.ParseEntry(encoded); err == nil {
			paths = append(paths, e.Path)
		}
	}
	return paths
}

// validPaths leaves out what is neither a path nor a prefix: a caller may have sent a value in its place.
func validPaths(named ...string) (paths []string) {
	for _, word := range named[:min(len(named), maxLoggedPaths)] {
		if path, err := record.CleanPrefix(word); err == nil {
			paths = append(paths, path)
		}
	}
	return paths
}

// notingPaths is a stream that notes the paths of its first message.
type notingPaths struct {
	connect.StreamingHandlerConn
	pathsOf func(request any) []string
	begun   bool
	paths   []string
}

func (c *notingPaths) Receive(message any) error {
	err := c.StreamingHandlerConn.Receive(message)
	if err == nil && !c.begun {
		c.begun = true
		c.paths = c.pathsOf(message)
	}
	return err
}
