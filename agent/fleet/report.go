package fleet

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"google.golang.org/protobuf/proto"

	"syncagent/acl"
	"syncagent/agent/alarm"
	"syncagent/agent/api"
	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/alarmcode"
	"syncagent/internal/holdup"
	"syncagent/internal/record"
	"syncagent/internal/text/printable"
)

const (
	maxHostAlarms   = 50
	maxHostServices = 200
	maxHostMessage  = 1000 // bytes
)

// Report returns the encoded HostReport of this agent, without the texts that the asking member may not see.
func (o Responder) Report(asker record.PublicKey) []byte {
	r := o.reportFor(asker)
	reasons.ToV010(r)
	b, err := proto.Marshal(r)
	if err != nil { // only for text that is not UTF-8
		return nil
	}
	return b
}

func (o Responder) reportFor(asker record.PublicKey) *apiv1.HostReport {
	p := o.Store.Policy()
	mayRead := func(prefix string) bool { return p.MayReadPath(asker, prefix) }
	r := narrowed(o.report(), mayRead)
	r.Waiting, r.AskerStopped = o.Peers.Waiting(), p.Stopped(asker)
	mirrors, _ := o.Mirrors.Status()
	r.FilesBehind, r.CommandsBehind = mirrorsBehind(mirrors, mayRead)
	r.LostS = o.lost()
	r.StoppedMirrors = stoppedOf(o.Mirrors, mayRead)
	return r
}

// report describes this agent in full.
func (o Responder) report() *apiv1.HostReport {
	stats := o.Store.Stats()
	mirrors, triggers := o.Mirrors.Status()
	admins, policy := o.Store.Admins(), o.policyReport()
	r := &apiv1.HostReport{
		SplayMs: longestSplay(mirrors, triggers), Api: o.URL(), Admins: acl.PeerIDs(admins.Keys()), AdminsFixed: admins.IsFixed(),
		PolicySerial: policy.PolicySerial, PolicyHash: policy.PolicyHash,
		Ready:   o.Serves() && !o.Store.Unsynced(),
		Entries: stats.Entries, MissingEntries: int64(stats.Missing), Blocks: stats.Blocks, Mirrors: int64(len(mirrors)),
		BlockDigest: hex.EncodeToString(stats.BlockDigest[:]),
	}
	for _, m := range mirrors {
		if m.GetState() == mirrorGone && m.GetService() != "" {
			r.StoppedServices = append(r.StoppedServices, m.GetService())
		}
	}
	for _, m := range mirrors {
		if m.GetProbeFails() && len(r.FailingProbes) < maxHostAlarms {
			r.FailingProbes = append(r.FailingProbes, m.GetPrefix())
		}
	}
	for _, m := range mirrors {
		prefix := m.GetPrefix()
		if m.GetMode() == api.ModeTemplate { // a template in the store may lie outside the prefix
			prefix = "/"
		}
		r.MirrorPrefixes = append(r.MirrorPrefixes, prefix)
	}
	r.RestartLocks = true
	r.Revision = revision
	if o.EverRegistered != nil {
		r.EverRegistered = map[uint64]bool{}
		for name, written := range o.EverRegistered() {
			r.EverRegistered[api.RegistrationID(name)] = written
		}
	}
	for _, m := range mirrors {
		if m.GetLockWait() != "" && len(r.LockWaits) < maxHostAlarms {
			r.LockWaits = append(r.LockWaits, &apiv1.LockWait{Prefix: m.GetPrefix(), Why: m.GetLockWait(), Reason: m.GetLockReason()})
		}
	}
	alarms := o.Alarms.Messages()
	r.MoreAlarms = int64(max(0, len(alarms)-maxHostAlarms))
	alarms = alarms[:min(len(alarms), maxHostAlarms)]
	alarm.NameMirrors(alarms, mirrors)
	for _, a := range alarms {
		r.Alarms = append(r.Alarms, forOthers(a, mirrors))
	}
	nameSingleValues(r.GetAlarms(), o.Mirrors)
	return r
}

// policyReport is the part of a report that names the policy in force.
func (o Responder) policyReport() *apiv1.HostReport {
	p := o.Store.Policy()
	if p == nil {
		return &apiv1.HostReport{}
	}
	return &apiv1.HostReport{PolicySerial: p.Serial(), PolicyHash: fmt.Sprintf("%x", p.Hash())}
}

// forOthers returns an alarm with the prefix that it is about.
func forOthers(a *apiv1.Alarm, mirrors []*apiv1.Mirror) *apiv1.Alarm {
	out := &apiv1.Alarm{Code: a.GetCode(), Since: a.GetSince(), Hint: a.GetHint(), Subject: a.GetSubject(), Message: a.GetMessage(), Prefix: "/"}
	out.Cause, out.Reason, out.Deadline = a.GetCause(), a.GetReason(), a.GetDeadline()
	out.Name, out.Position = a.GetName(), a.GetPosition()
	if out.GetCode() == alarmcode.MirrorOverdue && strings.HasPrefix(out.GetSubject(), "/") { // about a rollout, unless a mirror has that name
		out.Prefix = out.GetSubject()
	}
	for _, m := range mirrors {
		if out.Subject == m.GetName() {
			out.Prefix = m.GetPrefix()
			if m.GetMode() == api.ModeTemplate {
				out.Message, out.Reason, out.Deadline = ofTemplate(out, m), nil, nil
			}
			break
		}
	}
	if strings.HasPrefix(out.GetCode(), "certificate-") || out.GetCode() == alarmcode.RegistrationFailing { // about a value
		out.Prefix = out.GetSubject()
	}
	out.Subject, out.Message = shortText(out.Subject), shortText(out.Message)
	return out
}

// ofTemplate returns the message of an alarm about a template, for those who may read its prefix. They may not be those who may read
// the template, which errors name and quote.
func ofTemplate(a *apiv1.Alarm, m *apiv1.Mirror) string {
	if a.GetCause() == alarmcode.CauseEmptyList { // it names only lists below the prefix, as PublicError does
		return a.GetMessage()
	}
	code := a.GetCode()
	if code == alarmcode.OfMirrorState(m.GetState()) && m.GetPublicError() != "" {
		return m.GetPublicError()
	}
	if code == alarmcode.ExpiryUnset { // the file is up to date
		return "it has renewed values, which would expire during a network partition or an outage of the agent: syncagent status there names them"
	}
	if code == alarmcode.MirrorGone {
		return holdup.Reason{Kind: holdup.ServiceStopped}.String()
	}
	if m.GetCause() == alarmcode.CauseEnded {
		return "its service has ended, and has left a file with values that the policy no longer lets this host read"
	}
	return "the file is not up to date: syncagent status there says why"
}

// shortText returns a text in one line that a terminal shows as it is. Repeated spaces stay, since they may be part of a path.
func shortText(s string) string {
	breaksLine := func(r rune) bool { return r != ' ' && unicode.IsSpace(r) }
	s = strings.ToValidUTF8(strings.Join(strings.FieldsFunc(s, breaksLine), " "), "?")
	if len(s) > maxHostMessage {
		s = strings.ToValidUTF8(s[:maxHostMessage], "") + "..."
	}
	return printable.Only(s)
}

// narrowedPrefixes returns a short list of prefixes that covers the given ones, and names only what its receiver may read.
func narrowedPrefixes(all []string, mayRead func(prefix string) bool) []string {
	withheld := func(text string) bool { return prefixOrRoot(text) != shortText(text) || !mayRead(text) }
	if len(all) > maxHostServices || slices.ContainsFunc(all, withheld) {
		return []string{"/"}
	}
	return all
}

// narrowedText returns a text and its reason without what they say about a lock that the receiver may not read. If that leaves something
// out, the text is made anew from the fields, and keeps only what precedes the words of the reason.
func narrowedText(text string, m *apiv1.Reason, mayRead func(prefix string) bool) (string, *apiv1.Reason) {
	whole := reasons.Of(m)
	seen := whole.Narrow(mayRead)
	if seen != whole {
		before, _, found := strings.Cut(text, whole.String())
		text = seen.String()
		if found {
			text = before + text
		}
	}
	return shortText(text), reasons.Message(seen.Cleaned(shortText))
}

// narrowed returns a report without the texts that can name paths which its receiver may not read.
func narrowed(r *apiv1.HostReport, mayRead func(prefix string) bool) *apiv1.HostReport {
	out := &apiv1.HostReport{
		Ready: r.GetReady(), Entries: r.GetEntries(), MissingEntries: r.GetMissingEntries(), Blocks: r.GetBlocks(),
		PolicySerial: r.GetPolicySerial(), PolicyHash: shortText(r.GetPolicyHash()), Mirrors: r.GetMirrors(), MoreAlarms: r.GetMoreAlarms(),
		SplayMs: r.GetSplayMs(), Api: shortText(r.GetApi()), AdminsFixed: r.GetAdminsFixed(), BlockDigest: shortText(r.GetBlockDigest()),
	}
	for _, id := range r.GetAdmins()[:min(len(r.GetAdmins()), record.MaxAdmins)] {
		out.Admins = append(out.Admins, shortText(id))
	}
	for _, name := range r.GetStoppedServices()[:min(len(r.GetStoppedServices()), maxHostServices)] {
		out.StoppedServices = append(out.StoppedServices, shortText(name))
	}
	for _, a := range r.GetAlarms()[:min(len(r.GetAlarms()), maxHostAlarms)] {
		seen := &apiv1.Alarm{Code: shortText(a.GetCode()), Since: a.GetSince(), Hint: shortText(a.GetHint()), Cause: shortText(a.GetCause())}
		seen.Position = shortText(a.GetPosition())
		if prefix, err := record.CleanPrefix(a.GetPrefix()); err == nil && mayRead(prefix) {
			seen.Subject, seen.Name, seen.Prefix = shortText(a.GetSubject()), shortText(a.GetName()), prefix
			seen.Message, seen.Reason = narrowedText(a.GetMessage(), a.GetReason(), mayRead)
			if !seen.GetReason().GetWithheld() {
				seen.Deadline = a.GetDeadline()
			}
		}
		out.Alarms = append(out.Alarms, seen)
	}
	for _, named := range r.GetFailingProbes()[:min(len(r.GetFailingProbes()), maxHostAlarms)] {
		prefix, err := record.CleanPrefix(named)
		if named == "" || err != nil || !mayRead(prefix) {
			prefix = ""
		}
		out.FailingProbes = append(out.FailingProbes, shortText(prefix))
	}
	out.MirrorPrefixes = narrowedPrefixes(r.GetMirrorPrefixes(), mayRead)
	out.RestartLocks = r.GetRestartLocks()
	out.Revision = r.GetRevision()
	if len(r.GetEverRegistered()) <= maxHostServices {
		out.EverRegistered = r.GetEverRegistered()
	}
	for _, w := range r.GetLockWaits()[:min(len(r.GetLockWaits()), maxHostAlarms)] {
		seen := &apiv1.LockWait{}
		if prefix, err := record.CleanPrefix(w.GetPrefix()); w.GetPrefix() != "" && err == nil && mayRead(prefix) {
			seen.Prefix = shortText(prefix)
			seen.Why, seen.Reason = narrowedText(w.GetWhy(), w.GetReason(), mayRead)
		}
		out.LockWaits = append(out.LockWaits, seen)
	}
	return out
}

// longestSplay returns how long a change may take on purpose until all commands have run, in milliseconds.
func longestSplay(mirrors []*apiv1.Mirror, triggers []*apiv1.Trigger) (longest int64) {
	for _, t := range triggers {
		longest = max(longest, t.GetSplayMs())
	}
	splay := longest
	for _, m := range mirrors {
		takes := m.GetWavesMs()
		if m.GetProbeMs() > 0 { // it begins when the triggers have run
			takes += splay + m.GetProbeMs()
		}
		longest = max(longest, takes)
	}
	return longest
}
