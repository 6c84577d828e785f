package p2p

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/sec"
	ma "github.com/multiformats/go-multiaddr"

	"syncagent/crdtstore/record"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/internal/nethost"
)

// A stranger never gets a connection with streams. It only gets a handshake (nethost.ProtoStranger): over TCP both sides prove their
// keys and send one message, and the connection ends.
//
// A host that is no member says its name, so that an admin can admit it. If it came by an invitation, it also shows the block that
// proves that, and the member knows it from then on. A member that came by an invitation answers with its own such block: the other
// host takes blocks from members only, so it could not learn in another way that this is one.
//
// A host that was away goes by an old policy. It takes hosts that were admitted since for strangers and hangs up, so the newer
// policy could never reach it. Therefore both exchange the policies in force. An admin's signature proves the text; it does not matter
// who sends it.
//
//	stranger  length(u8) name
//	member    1: it takes no more than the name, as agents of December 2026; 2: it also wants what follows
//	both      size(u32) policy size(u32) more         more: the block; in the answer, why the block was not taken
//	member    size(u32) block                         only to a host that is a member for it now, and not from earlier releases
//	member    size(u32) time(u64)                     instead, if it did not take the block: its agent time in ms; not from earlier releases

const (
	onlyName, nameAndPolicy = 1, 2

	maxMore  = 2 << 10
	timeSize = 8
)

// errOlderPeer says that a member has taken the name of this host, and is of a version that takes no more.
var errOlderPeer = errors.New("its version exchanges no policies with strangers")

// errUndecided says that a peer has neither taken nor refused the invitation of this host: it has no policy itself.
var errUndecided = errors.New("it has no policy either")

// notTakenError says why a member does not take the invitation of this host.
type notTakenError string

func (e notTakenError) Error() string { return string(e) }

// unprovenError says why this host does not take a peer for the member that it claims to be.
type unprovenError struct{ error }

// handshakeAsMember is what the member says and takes.
func (ad *admission) handshakeAsMember(ctx context.Context, s sec.SecureConn) error {
	if !ad.n.isRunning() || ad.n.Paused() {
		return errors.New("no strangers are met now")
	}
	key, err := record.PublicKeyOf(s.RemotePeer())
	if err != nil {
		return err
	}
	name, err := readName(s)
	if err != nil {
		return err
	}
	host, _, err := net.SplitHostPort(s.RemoteAddr().String())
	if err != nil {
		return err
	}
	ad.pending.Add(key, name, host)
	if _, err := s.Write([]byte{nameAndPolicy}); err != nil {
		return err
	}
	block, err := ad.readPolicy(ctx, s)
	if len(block) > 0 && ad.n.replica.Rights().Serial() > 0 { // without a policy, this host can neither admit nor refuse
		if refusal := ad.n.replica.Admit(ctx, key, block); refusal != nil {
			return errors.Join(err, ad.writePolicy(s, []byte(refusal.Error())), ad.writeTime(s))
		}
	}
	return errors.Join(err, ad.writePolicy(s, nil), ad.writeProof(ctx, s))
}

// writeTime sends agent time to a host that was refused. It has no other way to learn that its clock is wrong.
func (ad *admission) writeTime(w io.Writer) error {
	_, err := w.Write(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(nil, timeSize), uint64(ad.n.agentMilli())))
	return err
}

// readTime notes the time of a member that has refused this host, if it sends one.
func (ad *admission) readTime(r io.Reader) {
	if milli, err := codec.ReadPayload(r, timeSize); err == nil && len(milli) == timeSize {
		ad.refuserBase.Store(new(peerTime(int64(binary.BigEndian.Uint64(milli))).Add(-uptime())))
	}
}

// writeProof sends the first block of this host to a member, if it has one.
func (ad *admission) writeProof(ctx context.Context, s sec.SecureConn) error {
	if ad.n.gate.role(s.RemotePeer()) != member {
		return nil
	}
	block, err := ad.n.replica.FirstBlock(ctx)
	if err != nil || block == nil {
		return err
	}
	_, err = s.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(block))), block...))
	return err
}

// readProof takes the first block of the peer, if it sends one.
func (ad *admission) readProof(ctx context.Context, s sec.SecureConn) error {
	key, err := record.PublicKeyOf(s.RemotePeer())
	if err != nil || ad.n.replica.Rights().Member(key) {
		return err
	}
	block, err := codec.ReadPayload(s, maxMore)
	if err != nil {
		return nil //nolint:nilerr // the connection ends here if the peer has none
	}
	if err := ad.n.replica.Admit(ctx, key, block); err != nil {
		return unprovenError{fmt.Errorf("%s came by an invitation, which this host does not accept from it: %w", key, err)}
	}
	return nil
}

// handshakeWith says who this host is to a member that takes it for a stranger, and exchanges policies with it. If p is empty, any peer at the
// address will do.
func (ad *admission) handshakeWith(ctx context.Context, p peer.ID, a ma.Multiaddr) error {
	places, err := ad.n.dialer.Resolve(ctx, a)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, nethost.StrangerTimeout)
	defer cancel()
	err = fmt.Errorf("%s has no address", a)
	for _, place := range places {
		s, dialErr := ad.n.o.tcp().Secured(ctx, ad.n.key, place, nethost.ProtoStranger)
		if dialErr != nil {
			err = dialErr
			continue
		}
		defer s.Close()                                                          //nolint:errcheck // all was said
		defer context.AfterFunc(ctx, func() { _ = s.SetDeadline(time.Now()) })() // Close would race the deadline for the error
		if p != "" && s.RemotePeer() != p || s.RemotePeer() == ad.n.self.PeerID() {
			err = fmt.Errorf("%s answers there", s.RemotePeer())
			continue
		}
		err = ad.handshakeAsStranger(ctx, s)
		if !errors.Is(err, errUndecided) { // else another host behind the name may decide
			return err
		}
	}
	return err
}

// handshakeAsStranger is what the stranger says and takes.
func (ad *admission) handshakeAsStranger(ctx context.Context, s sec.SecureConn) error {
	block, err := ad.n.replica.FirstBlock(ctx)
	if err != nil {
		return err
	}
	if _, err := s.Write(append([]byte{byte(len(ad.n.o.Name))}, ad.n.o.Name...)); err != nil {
		return err
	}
	answer := make([]byte, 1)
	if _, err := io.ReadFull(s, answer); err != nil {
		return err
	}
	if answer[0] == onlyName {
		return errOlderPeer
	}
	if err := ad.writePolicy(s, block); err != nil {
		return err
	}
	refusal, err := ad.readPolicy(ctx, s)
	if len(refusal) > 0 {
		ad.readTime(s)
		return notTakenError(codec.Visible(refusal))
	}
	if err != nil {
		return err
	}
	if err := ad.readProof(ctx, s); err != nil {
		return err
	}
	if block != nil && ad.n.replica.Rights().Serial() == 0 {
		return errUndecided
	}
	return nil
}

// readName reads the length of a name in one byte, and the name.
func readName(r io.Reader) (string, error) {
	size := make([]byte, 1)
	if _, err := io.ReadFull(r, size); err != nil {
		return "", err
	}
	if size[0] > codec.MaxNameLen {
		return "", codec.Invalidf("name of %d bytes", size[0])
	}
	name := make([]byte, size[0])
	if _, err := io.ReadFull(r, name); err != nil {
		return "", err
	}
	if !codec.Printable(string(name)) {
		return "", codec.Invalidf("name with other characters than visible ASCII")
	}
	return string(name), nil
}

// writePolicy sends the policy in force and something more. The policy is left out if it does not name the peer: then the peer may
// not know what is in it. The text names a host also after it was retired or revoked.
func (ad *admission) writePolicy(s sec.SecureConn, more []byte) error {
	var text []byte
	to := s.RemotePeer()
	if all := ad.n.replica.Policies(); len(all) > 0 && len(all[0]) <= codec.MaxPolicyText && (ad.n.gate.role(to) == member || bytes.Contains(all[0], []byte(to.String()))) {
		text = all[0]
	}
	said := append(binary.BigEndian.AppendUint32(nil, uint32(len(text))), text...)
	more = more[:min(len(more), maxMore)]
	_, err := s.Write(append(binary.BigEndian.AppendUint32(said, uint32(len(more))), more...))
	return err
}

// readPolicy takes the peer's policy and returns what else it says.
func (ad *admission) readPolicy(ctx context.Context, s sec.SecureConn) (more []byte, err error) {
	text, err := codec.ReadPayload(s, codec.MaxPolicyText)
	if err == nil {
		more, err = codec.ReadPayload(s, maxMore)
	}
	if err != nil || len(text) == 0 {
		return more, err
	}
	from, err := record.PublicKeyOf(s.RemotePeer())
	if err != nil {
		return nil, err
	}
	return more, ad.n.replica.OfferPolicy(ctx, from, text)
}
