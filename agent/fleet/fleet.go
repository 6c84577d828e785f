// Package fleet asks other hosts how they are, what they hold and how far they have got with a write, and answers the same questions.
//
// Querier asks, for callers of the API. Responder answers, for other hosts. An answer names only paths that its receiver may read,
// and texts of other hosts are shortened and stripped of control characters before they are passed on.
//
// Querier asks all hosts at the same time, and blocks until they have answered or the request's timeout has passed. Responder waits
// only for mirrors in other processes, for a quarter of a second at a time. For a question about an erasure it waits up to two seconds.
package fleet

import (
	"cmp"
	"context"
	"sync"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/internal/erasure"
	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/internal/text/shell"
	"syncagent/p2p"
)

// DefaultTimeout is how long hosts have to answer a question that waits for nothing, unless the request sets a timeout.
const DefaultTimeout = 3 * time.Second

// Peers is the part of a p2p.Node that the API uses; see there for the methods.
type Peers interface {
	Peers() []*apiv1.Peer
	Pause()
	Resume()
	Paused() bool
	Addrs() []string
	// Compare finds the paths at which this host and a peer show different versions, among the paths that both may read.
	Compare(ctx context.Context, peer record.PublicKey, read func(there bool, entries int)) (p2p.Comparison, error)
	// Follow asks a peer for its progress until all versions have reached the stage, one is stuck, or ctx ends.
	Follow(ctx context.Context, peer record.PublicKey, of []progress.PathVersion, want progress.Stage) (progress.Progress, error)
	// Reach returns p2p.ErrNotConnected if no way leads to a member. Unlike Follow, it does not wait for one.
	Reach(ctx context.Context, member record.PublicKey) error
	// Waiting returns the hosts that tried to connect and are no members.
	Waiting() []*apiv1.WaitingHost
	// Report asks a member for its HostReport.
	Report(ctx context.Context, peer record.PublicKey) ([]byte, error)
	// Echo tries the line to a member with large packets.
	Echo(ctx context.Context, member record.PublicKey) error
	// WithPatience returns a context that lasts longer than usual for a member on a slow line.
	WithPatience(ctx context.Context, member record.PublicKey, usual time.Duration) (context.Context, context.CancelFunc)
	// AskerSkew returns how far the clock of a member is ahead that has asked a question, also through a relay.
	AskerSkew(member record.PublicKey) (skew time.Duration, known bool)
	// MemberAddrs returns addresses of some other members, at which a new host can join.
	MemberAddrs() []string

	// When this host had all blocks of a member.
	Hear(member record.PublicKey)
	Heard() map[record.PublicKey]time.Time
	CatchUpWith(ctx context.Context, member record.PublicKey) error

	// The members that are not connected. In a sparse network, this host has not dialled all that it could.
	LastHeard() map[record.PublicKey]time.Time
	CutOff() []string
	Sparse() bool
	DialRest(context.Context)
	Undialled(context.Context) []record.PublicKey
}

// Mirrors are the mirrors of the configuration.
type Mirrors interface {
	Status() ([]*apiv1.Mirror, []*apiv1.Trigger)
	// Conflicts returns notices of the recent conflicts of mirrors in mode both, which name paths, and the number of all so far.
	Conflicts() (notices []*apiv1.Alarm, total uint64)
	// TriggerRuns returns how many commands on_change and triggers have run since the agent started. It never falls.
	TriggerRuns() int64
	// Stopped returns how far the services and paused mirrors had come when they stopped.
	Stopped() []*apiv1.StoppedMirror
	// SingleValues returns the paths of the mirrors that have one value, by their names.
	SingleValues() map[string]string
	// Confirm agrees to what a mirror holds. If mayWrite is not nil, it does so for all hosts, as far as the caller may write the paths.
	Confirm(ctx context.Context, r *apiv1.ConfirmMirrorRequest, mayWrite func(path string) bool) (*apiv1.ConfirmMirrorResponse, error)
	// Reset restarts a halted mirror with its directory as it is, and returns the effect on the files. With dryRun it changes nothing.
	Reset(ctx context.Context, name string, dryRun bool) (*apiv1.ResetMirrorResponse, error)
	// Ask has mirrors in other processes say how far they are with versions of paths. It waits a quarter of a second at most.
	Ask(list []progress.PathVersion)
	// Hurry is Ask for somebody who waits for the commands: the default debounce does not delay them.
	Hurry(list []progress.PathVersion)
	// Report takes the report of a mirror in another process, and returns the questions that wait for that mirror.
	Report(ctx context.Context, r *apiv1.ReportMirrorRequest) (*apiv1.ReportMirrorResponse, error)
	// Rest counts the mirror with an ID as running for as long as signs has nil values. The mirror ends its rest with io.EOF; any other
	// error says that its process has ended. Rest also returns when the mirror has to report again, or ctx ends.
	Rest(ctx context.Context, id string, signs <-chan error)
	// Progress returns how far the mirrors are with a version. Shown is the current version of its path; if visible is false, that is
	// a delete.
	Progress(placed progress.PathVersion, shown record.Version, visible bool) MirrorProgress
	// AskActivity asks a host, which may be this one, why its files wait for other hosts, and what its mirrors do with the paths.
	AskActivity(ctx context.Context, host record.PublicKey, of []progress.PathVersion) (whyWaiting holdup.Reason, _ *apiv1.MirrorActivity)
	// AskUses asks a host, which may be this one, how it uses some paths.
	AskUses(ctx context.Context, host record.PublicKey, paths []string) (*apiv1.FileUses, error)
	// LeaveLocks takes this host out of all restart locks until stay is called, which is set even with an error.
	LeaveLocks(ctx context.Context) (stay func(), err error)
	// Erasing returns why the mirrors keep this host from confirming the erasure of some items.
	Erasing(ctx context.Context, items []erasure.Item, dirs []record.Tag) []erasure.Obstacle
}

// MirrorProgress is how far all mirrors of this host are with one path.
type MirrorProgress struct {
	Mirrored bool // at least one holds the path
	Stage    progress.Stage
	Fault    holdup.Reason // what holds one of them up; may be zero
	Scope    string        // the step and the path in Fault are only for hosts that may read this prefix; empty: "/"
}

// MirrorPaused is the state of a mirror that the configuration keeps from running.
const MirrorPaused = "paused"

// Querier implements the calls of the API that ask other hosts. It is safe for concurrent use.
type Querier struct {
	own           Responder // answers for this host
	name, version string    // of this agent
	values        *kv.Service
	started       time.Time
	comparisons   sync.Map // the running *comparison, by peer ID; of several with one peer, the latest
}

// NewQuerier returns the Querier of the agent that own describes. Wait and Rollout find their versions in values.
func NewQuerier(own Responder, name, version string, values *kv.Service) *Querier {
	return &Querier{own: own, name: name, version: version, values: values, started: time.Now()}
}

// ownName returns the name under which other hosts list this one. An invited host has another name in the policy than in its configuration.
func (q *Querier) ownName() string {
	if q.own.Alias == nil {
		return q.name
	}
	return cmp.Or(q.own.Alias(), q.name)
}

// PeerName returns the name under which a peer is shown: its alias, its own name, or its ID.
func PeerName(p *apiv1.Peer) string { return cmp.Or(p.GetAlias(), p.GetName(), p.GetPeerId()) }

// HowToAdmit returns the command that admits a waiting host, as a hint.
func HowToAdmit(name, peerID string) string {
	return "to admit this host, run on the one with the admin key: syncagent acl admit " + shell.Quote("identity "+name+" "+peerID)
}
