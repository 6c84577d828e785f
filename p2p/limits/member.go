package limits

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"golang.org/x/time/rate"
)

// The names of limits in the metric limited_total. Blocks over the allowance of the store count there, too.
const (
	nameBytes      = "bytes"
	nameGossip     = "gossip"
	nameStreams    = "streams"
	namePolicies   = "policies"
	nameDuplicates = "repeats"
	NameOrigins    = "origins"
)

// Names returns the names of all limits that are counted.
func Names() []string {
	return []string{nameBytes, nameGossip, nameStreams, namePolicies, nameDuplicates, NameOrigins}
}

// maxMembers bounds the members that are remembered.
const maxMembers = 4096

// Members counts what each member uses. It is safe for concurrent use.
type Members struct {
	exceeded func(name string)

	mu        sync.Mutex
	perSecond int64
	byID      map[peer.ID]*Member
}

// New returns limits that nobody has used yet. Each member may have us move bytesPerSecond for long, 0 means without
// limit. Exceeded is called with the name of a limit whenever a member is past it.
func New(bytesPerSecond int64, exceeded func(name string)) *Members {
	return &Members{exceeded: exceeded, perSecond: bytesPerSecond, byID: map[peer.ID]*Member{}}
}

// Of returns what a member uses and has used. Do not keep it: a member that uses nothing is forgotten.
func (m *Members) Of(id peer.ID) *Member {
	m.mu.Lock()
	defer m.mu.Unlock()
	if known := m.byID[id]; known != nil {
		return known
	}
	now := time.Now()
	for id, one := range m.byID {
		if one.unused(now) || len(m.byID) >= maxMembers && !one.Banned() {
			delete(m.byID, id)
		}
	}
	fresh := &Member{exceeded: m.exceeded, bytes: rate.NewLimiter(bytesRate(m.perSecond)),
		signs: Signs.limiter(), policies: Policies.limiter(), duplicates: Duplicates.limiter(),
		Requests: make(Semaphore, Requests), Comparisons: make(Semaphore, Comparisons), Questions: make(Semaphore, Questions), Relayed: make(Semaphore, Relayed),
		Transfers: make(Semaphore, Transfers)}
	m.byID[id] = fresh
	return fresh
}

// SetBytes changes how many bytes a second each member may have us move. What was used stays used.
func (m *Members) SetBytes(perSecond int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.perSecond = perSecond
	limit, burst := bytesRate(perSecond)
	for _, one := range m.byID {
		one.bytes.SetLimit(limit)
		one.bytes.SetBurst(burst)
	}
}

// Banned reports whether a peer is banned. It may be anybody.
func (m *Members) Banned(id peer.ID) bool {
	m.mu.Lock()
	one := m.byID[id]
	m.mu.Unlock()
	return one != nil && one.Banned()
}

func bytesRate(perSecond int64) (limit rate.Limit, burst int) {
	if perSecond == 0 {
		return rate.Inf, 0
	}
	return rate.Limit(perSecond), int(perSecond * Bytes)
}

func (r Rate) limiter() *rate.Limiter { return rate.NewLimiter(rate.Every(r.Every), r.AtOnce) }

// Member is what one member uses, over all its connections, and has used over time.
type Member struct {
	Requests    Semaphore // for blocks, that are answered
	Comparisons Semaphore // that are answered
	Questions   Semaphore // for its progress, that it is asked
	Relayed     Semaphore // limits concurrent relayed requests to and through this member
	Transfers   Semaphore // of our values, that it passes on
	streams     atomic.Int32

	exceeded   func(name string)
	bytes      *rate.Limiter
	signs      *rate.Limiter
	policies   *rate.Limiter
	duplicates *rate.Limiter

	mu         sync.Mutex
	violations int
	since      time.Time // when the first of them was counted
	banned     time.Time // until then
}

// unused reports whether a new Member would be the same.
func (m *Member) unused(now time.Time) bool {
	if m.streams.Load() != 0 {
		return false
	}
	for _, s := range []Semaphore{m.Requests, m.Comparisons, m.Questions, m.Relayed, m.Transfers} {
		if len(s) > 0 {
			return false
		}
	}
	for _, l := range []*rate.Limiter{m.bytes, m.signs, m.policies, m.duplicates} {
		if l.Tokens() < float64(l.Burst()) {
			return false
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return now.Sub(m.since) > BanTime && now.After(m.banned)
}

// OpenStream counts a stream that the member opened. It returns false if the member has too many; otherwise CloseStream has
// to follow.
func (m *Member) OpenStream() bool {
	if m.streams.Add(1) <= Streams {
		return true
	}
	m.streams.Add(-1)
	m.exceeded(nameStreams)
	return false
}

// CloseStream ends what OpenStream began.
func (m *Member) CloseStream() { m.streams.Add(-1) }

// ReserveBytes charges the member for bytes that it has us receive, unpack or serve. The caller waits for the delay before
// it reads on from the member, or sends on to it.
func (m *Member) ReserveBytes(bytes int) (delay time.Duration) {
	delay = m.bytes.ReserveN(time.Now(), m.charge(bytes)).Delay()
	if delay <= 0 || delay == rate.InfDuration {
		return 0
	}
	m.exceeded(nameBytes)
	return delay
}

// AllowGossip charges the member for a gossip message, which cannot wait. It returns false if the message is to be dropped.
func (m *Member) AllowGossip(bytes int) bool {
	if !m.bytes.AllowN(time.Now(), m.charge(bytes)) {
		m.exceeded(nameGossip)
		return false
	}
	if m.duplicates.Tokens() < 1 {
		m.exceeded(nameDuplicates)
		return false
	}
	return true
}

func (m *Member) charge(bytes int) int {
	bytes = max(bytes, BytesLeast)
	if m.bytes.Limit() == rate.Inf {
		return bytes
	}
	return min(bytes, m.bytes.Burst())
}

// AllowSign counts a keep-alive or a greeting; it has nothing to do with signatures. It returns false if it is to be charged as other bytes are.
func (m *Member) AllowSign() bool { return m.signs.Allow() }

// ReservePolicy counts a policy text that the member offers. The caller waits for the delay before it parses the text.
func (m *Member) ReservePolicy() (delay time.Duration) {
	delay = m.policies.Reserve().Delay()
	if delay > 0 {
		m.exceeded(namePolicies)
	}
	return delay
}

// CountDuplicate counts a gossip message that brought nothing, by the member's own fault.
func (m *Member) CountDuplicate() { m.duplicates.Allow() }

// CountViolation counts something invalid that the member sent. It returns true if the member is banned for it.
func (m *Member) CountViolation() (banned bool) {
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	if now.Sub(m.since) > BanTime {
		m.violations, m.since = 0, now
	}
	m.violations++
	if m.violations < Violations || !now.After(m.banned) {
		return false
	}
	m.violations, m.banned = 0, now.Add(BanTime)
	return true
}

// Banned reports whether the member is banned.
func (m *Member) Banned() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Now().Before(m.banned)
}
