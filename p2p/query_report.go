package p2p

import (
	"context"
	"errors"

	"syncagent/crdtstore/record"
	"syncagent/p2p/internal/codec"
)

// ErrNoReport is returned by Report if the peer is of a version that does not report.
var ErrNoReport = errors.New("its version does not report its state")

// Report asks a member for its Options.Report.
func (n *Node) Report(ctx context.Context, member record.PublicKey) (report []byte, err error) {
	s, err := n.querier.reach(ctx, member)
	if err != nil {
		return nil, err
	}
	report, err = n.querier.ask(ctx, s, protoSync, codec.FrameReport, nil)
	if errors.Is(err, errUnknown) {
		return nil, ErrNoReport
	}
	return report, err
}

// serveReport answers Report.
func (q *querier) serveReport(ctx context.Context, s *session, f *codec.Conn) error {
	report := q.n.o.Report(s.key)
	q.n.throttle(ctx, s, len(report))
	return f.Write(codec.FrameReport, report)
}
