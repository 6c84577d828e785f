// Package hostquestion carries the questions and notices that the mirrors and the API of one member send to another.
//
// Each of them is one case of apiv1.HostQuestion. Over encodes it for the network. On the other host, Handlers.Answer decodes it and
// calls the method that answers it. Permissions and limits are checked by those methods, not here.
//
// To add a question, give it a message in HostQuestion and HostAnswer, a method in one of the interfaces, and a case in Handlers.dispatch.
//
// Hosts of 0.10.0 know another encoding. The files *_v010.go choose it for them, and translate.
package hostquestion

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
)

// ErrUnreadable is wrapped by the error for a reply that cannot be decoded.
var ErrUnreadable = errors.New("its answer cannot be read")

// Ask sends a question to a member, and blocks until it replies or ctx ends. The reply of a member that cannot answer is no error: it
// lacks the field for the question. An Ask is safe for concurrent use, and does not change the question.
type Ask func(ctx context.Context, member record.PublicKey, q *apiv1.HostQuestion) (*apiv1.HostAnswer, error)

// Transport carries bytes to Handlers.Answer of a member, and returns its reply. p2p.Node.Ask is one.
type Transport func(ctx context.Context, member record.PublicKey, question []byte) ([]byte, error)

// Over returns the Ask that uses a transport.
func Over(t Transport) Ask {
	return (&mixedFleet{transport: t}).ask
}

// ask is Ask for the members that read a HostQuestion.
func (t Transport) ask(ctx context.Context, member record.PublicKey, q *apiv1.HostQuestion) (*apiv1.HostAnswer, error) {
	reply, err := t.send(ctx, member, q)
	if err != nil {
		return nil, err
	}
	answer := &apiv1.HostAnswer{}
	if err := decode(reply, answer); err != nil {
		return nil, err
	}
	return answer, nil
}

func (t Transport) send(ctx context.Context, member record.PublicKey, question proto.Message) (reply []byte, err error) {
	encoded, err := proto.Marshal(question)
	if err != nil {
		return nil, err
	}
	return t(ctx, member, encoded)
}

// decode drops unknown fields. Passes are handed on, and with padding they would make this host's own answers too large for a frame.
func decode(encoded []byte, into proto.Message) error {
	if err := (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(encoded, into); err != nil {
		return fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	return nil
}
