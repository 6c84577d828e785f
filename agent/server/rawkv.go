package server

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/crdtstore"
	"syncagent/internal/record"
)

// rawPath returns the path that a raw request names.
func rawPath(u *url.URL) (string, error) {
	path, err := pathBelow(u, kv.RawPrefix)
	if err != nil {
		return "", err
	}
	return path, record.CheckPath(path)
}

// pathBelow returns what a URL names below a prefix, empty for the prefix itself. The URL is taken as it was sent: each
// segment is unescaped by itself, and nothing is cleaned, so that "..", "//" and %2F are refused by the check of paths
// and never mean another path than they seem to.
func pathBelow(u *url.URL, prefix string) (string, error) {
	escaped, ok := strings.CutPrefix(u.EscapedPath(), prefix)
	if !ok || escaped != "" && escaped[0] != '/' {
		return "", &api.Error{Code: api.CodeBadPath, Message: "the URL must begin with " + prefix + "/"}
	}
	var path strings.Builder
	for _, segment := range strings.Split(escaped, "/")[1:] { // nothing stands before the first slash
		plain, err := url.PathUnescape(segment)
		if err != nil {
			return "", &api.Error{Code: api.CodeBadPath, Message: fmt.Sprintf("bad path: %v", err)}
		}
		if strings.Contains(plain, "/") {
			return "", &api.Error{Code: api.CodeBadPath, Message: "bad path: an escaped slash in a segment"}
		}
		path.WriteByte('/')
		path.WriteString(plain)
	}
	return path.String(), nil
}

// serveRaw answers GET, HEAD, PUT and DELETE of one path with raw bytes.
func (s *Server) serveRaw(w http.ResponseWriter, r *http.Request) error {
	if err := checkMethod(r, http.MethodGet, http.MethodHead, http.MethodPut, http.MethodDelete); err != nil {
		return err
	}
	path, err := rawPath(r.URL)
	if err != nil {
		return err
	}
	if r.URL.RawQuery != "" {
		return kv.BadRequest("no query parameters are known here") // a typing error must not be a plain write
	}
	switch r.Method {
	case http.MethodPut:
		return s.rawPut(w, r, path)
	case http.MethodDelete:
		op, err := kv.OpOfDelete(&apiv1.DeleteRequest{Path: path})
		if err == nil {
			op.IfVersion, err = rawPrecondition(r)
		}
		if err != nil {
			return err
		}
		return s.rawWrite(w, r, op)
	}
	return s.rawGet(w, r, path)
}

func (s *Server) rawGet(w http.ResponseWriter, r *http.Request, path string) error {
	item, err := s.values.Item(r.Context(), path, r.Method == http.MethodGet)
	if err != nil {
		return err
	}
	content := s.service.Store.Content(&item)
	defer content.Close() //nolint:errcheck // read only
	e := kv.EntryOf(&item, s.service.Store.Policy())
	h := w.Header()
	h.Set("ETag", `"`+e.GetVersion()+`"`)
	h.Set("Last-Modified", item.Version.HLC.Time().Format(http.TimeFormat))
	h.Set("Cache-Control", "no-store")
	h.Set("Content-Type", "application/octet-stream")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Syncagent-Version", e.GetVersion())
	h.Set("X-Syncagent-Author", e.GetAuthor())
	if e.GetAlias() != "" {
		h.Set("X-Syncagent-Alias", e.GetAlias())
	}
	if e.Mode != nil {
		h.Set("X-Syncagent-Mode", fmt.Sprintf("%04o", e.GetMode()))
	}
	if !item.Expires.IsZero() {
		h.Set("X-Syncagent-Expires", item.Expires.UTC().Format(time.RFC3339Nano))
	}
	if match := r.Header.Get("If-Match"); match != "" && !namesVersion(match, e.GetVersion()) {
		return fmt.Errorf("%w: %s has the version %s", crdtstore.ErrPrecondition, path, e.GetVersion())
	}
	if namesVersion(r.Header.Get("If-None-Match"), e.GetVersion()) {
		w.WriteHeader(http.StatusNotModified)
		return nil
	}
	h.Set("Content-Length", strconv.FormatInt(item.Size, 10))
	if r.Method == http.MethodGet {
		readingOf(r.Context()).noteContent("raw get", e)
		if _, err := io.Copy(w, content); err != nil {
			return errors.Join(errCutOff, err)
		}
	}
	return nil
}

// namesVersion reports whether a condition names a version, as ETag does, or any (RFC 9110, section 13.1).
func namesVersion(condition, version string) bool {
	for tag := range strings.SplitSeq(condition, ",") {
		tag = strings.TrimPrefix(strings.TrimSpace(tag), "W/")
		if tag == "*" || tag == `"`+version+`"` {
			return true
		}
	}
	return false
}

// errCutOff says that an answer had begun when it failed: only by a broken connection can the caller still notice.
var errCutOff = errors.New("answer is cut off")

func (s *Server) rawPut(w http.ResponseWriter, r *http.Request, path string) error {
	if r.Header.Get("Content-Range") != "" {
		return kv.BadRequest("Content-Range: a value is put as a whole, not in parts")
	}
	if coding := r.Header.Get("Content-Encoding"); coding != "" && !strings.EqualFold(coding, "identity") {
		return statusError{kv.BadRequest("Content-Encoding: send the value as it is, not packed by %q", coding), http.StatusUnsupportedMediaType, ""}
	}
	put := &apiv1.PutRequest{Path: path}
	if mode := r.Header.Get("X-Syncagent-Mode"); mode == "default" {
		put.DefaultMode = true
	} else if mode != "" {
		m, err := api.ParseMode(mode)
		if err != nil {
			return kv.BadRequest("X-Syncagent-Mode: %v", err)
		}
		put.Mode = new(uint32(m))
	}
	if err := setExpiry(put, r.Header); err != nil {
		return err
	}
	op, err := kv.OpOfPut(put, s.service.Now())
	if err == nil {
		op.IfVersion, err = rawPrecondition(r)
	}
	if err != nil {
		return err
	}
	if err := s.values.CheckWrite(r.Context(), []crdtstore.Op{op}); err != nil {
		return err // before the value comes
	}
	done, err := s.values.ReadValue(r.Context(), &op, largeBody{r.Context(), r.Body})
	if err != nil {
		return err
	}
	defer done()
	return s.rawWrite(w, r, op)
}

// setExpiry reads the headers that make a value expire. The TTL wins, because a client that renews a value may have copied the other
// header from a GET.
func setExpiry(put *apiv1.PutRequest, h http.Header) error {
	ttl, expires := h.Get("X-Syncagent-TTL"), h.Get("X-Syncagent-Expires")
	switch {
	case ttl != "":
		d, err := api.ParseDuration(ttl)
		if err != nil || d <= 0 {
			return kv.BadRequest("X-Syncagent-TTL: want a duration such as 90s or 7d, not %q", ttl)
		}
		put.Expiry = &apiv1.PutRequest_Ttl{Ttl: durationpb.New(d)}
	case expires != "":
		at, err := time.Parse(time.RFC3339, expires)
		if err != nil {
			return kv.BadRequest("X-Syncagent-Expires: want a time such as 2030-01-31T12:00:00Z, not %q", expires)
		}
		put.Expiry = &apiv1.PutRequest_Expires{Expires: timestamppb.New(at)}
	}
	return nil
}

func (s *Server) rawWrite(w http.ResponseWriter, r *http.Request, op crdtstore.Op) error {
	ops := []crdtstore.Op{op}
	warnings := s.values.Warnings(ops)
	v, err := s.values.Commit(r.Context(), ops)
	if err != nil {
		return err
	}
	if len(warnings.NoReader) > 0 {
		w.Header().Add("X-Syncagent-Warning", "no_reader")
	}
	if !op.Delete {
		w.Header().Set("ETag", `"`+v.String()+`"`)
	}
	w.Header().Set("X-Syncagent-Version", v.String())
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// rawPrecondition reads If-Match with one version, and If-None-Match: * (RFC 9110, section 13).
func rawPrecondition(r *http.Request) (*record.Version, error) {
	match, none := r.Header.Get("If-Match"), r.Header.Get("If-None-Match")
	if none != "" && none != "*" {
		return nil, kv.BadRequest("If-None-Match: only * is known")
	}
	if match != "" {
		version, ok := strings.CutPrefix(match, `"`)
		version, ok2 := strings.CutSuffix(version, `"`)
		if !ok || !ok2 || version == "" {
			return nil, kv.BadRequest("If-Match: want one version in quotes, as in ETag")
		}
		match = version
	}
	return kv.PreconditionOf(match, none == "*")
}
