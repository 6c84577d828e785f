package api

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"strings"
	"syscall"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
)

// Error is an error for people and programs. One that has nothing but a code is for errors.Is to compare with.
type Error struct {
	Code    Code
	Message string // lower case, no full stop
	Hint    string // what to do about it, with a command or config key; may be empty
	Err     error  // what caused it, may be nil; Message says enough of it
}

func (e *Error) Error() string { return cmp.Or(e.Message, string(e.Code)) }

func (e *Error) Unwrap() error { return e.Err }

// Is reports whether target is an *Error with the code of e and without a message.
func (e *Error) Is(target error) bool {
	t, ok := target.(*Error) //nolint:errorlint // errors.Is unwraps e, not its target
	return ok && t.Code == e.Code && t.Message == ""
}

// Errorf returns an error without a hint. It wraps the operand of %w, as fmt.Errorf does.
func Errorf(code Code, format string, args ...any) *Error {
	err := fmt.Errorf(format, args...)
	return &Error{Code: code, Message: err.Error(), Err: errors.Unwrap(err)}
}

// WithHint returns a copy of e with another hint.
func (e *Error) WithHint(format string, args ...any) *Error {
	out := *e
	out.Hint = fmt.Sprintf(format, args...)
	return &out
}

// ErrorOf returns the *Error in err, else makes one of what a call of the API returned: the agent's own if it sent one.
// It returns nil for nil.
func ErrorOf(err error) *Error {
	if err == nil {
		return nil
	}
	if e, ok := errors.AsType[*Error](err); ok {
		return e
	}
	c, isConnect := errors.AsType[*connect.Error](err)
	if isConnect {
		if e := detailOf(c); e != nil {
			e.Err = err
			return e
		}
	}
	if e := unreachable(err); e != nil {
		return e
	}
	switch {
	case isConnect && c.Code() == connect.CodeDeadlineExceeded:
		return Timeout(err, c.Message())
	case isConnect:
		return &Error{Code: codeOfConnect(c.Code()), Message: c.Message(), Err: err}
	case errors.Is(err, context.DeadlineExceeded):
		return Timeout(err, err.Error())
	case errors.Is(err, context.Canceled):
		return &Error{Code: CodeCanceled, Message: err.Error(), Err: err}
	}
	return &Error{Code: CodeInternal, Message: err.Error(), Hint: CodeInternal.Hint(), Err: err}
}

// CodeOf returns the code of what ErrorOf returns, empty for nil.
func CodeOf(err error) Code {
	if e := ErrorOf(err); e != nil {
		return e.Code
	}
	return ""
}

// Timeout returns the error of an answer that did not come in time.
func Timeout(err error, message string) *Error {
	if request, ok := errors.AsType[*url.Error](err); ok { // it names the call, which says nothing to users
		message = request.Err.Error()
	}
	message = strings.Replace(message, context.DeadlineExceeded.Error(), "no answer in time", 1)
	return &Error{Code: CodeTimeout, Message: message, Hint: CodeTimeout.Hint(), Err: err}
}

func detailOf(c *connect.Error) *Error {
	for _, d := range c.Details() {
		value, err := d.Value()
		if info, ok := value.(*apiv1.ErrorInfo); err == nil && ok {
			return &Error{Code: Code(info.GetCode()), Message: info.GetMessage(), Hint: info.GetHint()}
		}
	}
	return nil
}

// startError comes from a transport that may know the command that starts its agent.
type startError interface {
	error
	StartCommand() string // empty: unknown
}

// unreachable recognises that nobody answered.
func unreachable(err error) *Error {
	if e := tlsFailure(err); e != nil {
		return e
	}
	op, ok := errors.AsType[*net.OpError](err)
	if !ok {
		c, isConnect := errors.AsType[*connect.Error](err)
		// In the middle of an answer, which Connect takes for a faulty one; a lost ping has no error with a name.
		cut := errors.Is(err, io.ErrUnexpectedEOF) || strings.HasSuffix(err.Error(), "http2: client connection lost")
		if !isConnect || c.Code() != connect.CodeUnavailable && !cut {
			return nil
		}
		return brokenConnection(err.Error(), err)
	}
	if op.Net == "unix" && op.Op != "dial" { // its address is the temporary name under which the agent has made the socket
		return brokenConnection(op.Err.Error(), err)
	}
	at := "the address"
	if op.Addr != nil {
		at = op.Addr.Network() + ":" + op.Addr.String()
	}
	start := "syncagent agent (systemctl start syncagent)"
	if known, ok := errors.AsType[startError](err); ok {
		start = cmp.Or(known.StartCommand(), start)
	}
	e := &Error{Code: CodeUnreachable, Err: err, Message: "no agent at " + at + ": " + op.Err.Error(),
		Hint: "start it with " + start + ", or name another with --config, --socket or --server; " +
			"on a new host, run syncagent init or syncagent join first"}
	if op.Net != "unix" {
		e.Hint = "check that the agent runs on that host, that its api.tls.listen has this port, and that no firewall is in the way; " +
			"or name another agent with --server"
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		e.Message = "no agent at " + at + ": " + errno.Error()
	}
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		e.Hint = "check the host name in --server, and the name servers of this machine"
	}
	if errors.Is(err, os.ErrPermission) {
		e.Message = "no access to the agent at " + at
		e.Hint = "use sudo, or add your user to the group of the socket (api.socket_group, else syncagent): usermod -aG GROUP USER"
	}
	return e
}

// brokenConnection returns the error for a connection that the agent has accepted, and that has ended early.
func brokenConnection(how string, err error) *Error {
	return &Error{Code: CodeUnreachable, Message: "the agent's connection broke: " + how, Err: err,
		Hint: "check whether it is running: syncagent status; its log says if it has closed connections because too many are open"}
}

// tlsFailure recognises that one side did not take the other's certificate.
func tlsFailure(err error) *Error {
	if alert, ok := errors.AsType[*net.OpError](err); ok && alert.Op == "remote error" { // what crypto/tls calls an alert
		return &Error{Code: CodeDenied, Err: err, Message: "the agent refused the connection: " + strings.TrimPrefix(alert.Err.Error(), "tls: "),
			Hint: "the certificate must belong to an identity key in the policy, or be signed by an authority in api.tls.client_ca there; the log of that agent says more"}
	}
	if bad, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		hint := "name the authority that signed its certificate with --ca; the certificate must contain the host name in --server"
		if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
			hint = "if the clock of this machine is right (date -u), renew the certificate in api.tls.cert on that host"
		}
		return &Error{Code: CodeUnreachable, Err: err, Message: "the server is not who it should be: " + bad.Err.Error(), Hint: hint}
	}
	if header, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return &Error{Code: CodeUnreachable, Err: err, Message: "the server does not speak TLS: " + header.Msg, Hint: "use the port of api.tls.listen in --server"}
	}
	return nil
}

// codeOfConnect translates errors that Connect made itself.
func codeOfConnect(c connect.Code) Code {
	switch c {
	case connect.CodeInvalidArgument, connect.CodeUnimplemented, connect.CodeOutOfRange:
		return CodeBadRequest
	case connect.CodeResourceExhausted:
		return CodeTooLarge
	case connect.CodeUnavailable:
		return CodeUnreachable
	case connect.CodeCanceled:
		return CodeCanceled
	}
	return CodeInternal
}
