package mirrors

import (
	"cmp"

	"syncagent/agent/api"
	"syncagent/agent/kv"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// file returns how far the mirror is with a version of a path. If visible is false, that version is a delete.
func (one *Mirror) file(path string, v record.Version, visible bool) (f state.File) {
	if one.Snapshot().Undecided && one.runs() { // the mirror of that value is not there yet
		if status := one.Status(); status.Prefix == path && status.Files == 0 {
			return state.File{Mirrored: true}
		}
	}
	switch {
	case one.template != nil && !one.runs(): // it has an alarm then; what it uses is not known
		return f
	case one.template != nil:
		f.Progress, f.Mirrored = one.textWith(path, v, visible)
		if f.Missing {
			f.InOldText = one.inText(path)
		}
	case one.isDirectoryAt(path):
		return valueAtDirectory()
	case !one.Takes(path):
		return f
	case one.paused:
		return state.NotFollowing(holdup.Reason{Kind: holdup.Paused})
	case !one.runs():
		return state.NotFollowing(holdup.Fault("it does not run: " + cmp.Or(one.closed, one.stalled())))
	default:
		f.Progress, f.Mirrored = one.Progress(path)
	}
	if one.amend != nil && one.template == nil { // the error of a template may name any value
		amend(&f, one.Status())
	}
	return f
}

// amend adds what Setup.Amend has said about the commands of the mirror.
func amend(f *state.File, s mirror.Status) {
	if !f.Fault.IsZero() && !f.Kind.Holds() {
		f.Fault = cmp.Or(holdup.Fault(s.LastError), f.Fault)
		if s.Reason.Held { // the follower has not failed with the file that waits now
			f.Fault = s.Reason
		}
	}
	if s.Omitted != "" && f.Verdict.Result == progress.ResultPassed {
		f.Verdict.Result, f.Verdict.Why = progress.ResultUnjudged, s.Omitted
	}
	for _, v := range []*progress.Verdict{&f.Verdict, &f.Next} {
		if s.OnlyChecked && v.Result == progress.ResultRefused && v.Failure == progress.FailureCommand {
			v.Failure = progress.FailureCheck
		}
	}
}

// isDirectoryAt reports whether the mirror keeps a directory where the value of path would be its file.
func (one *Mirror) isDirectoryAt(path string) bool {
	include, _ := one.Patterns() // a single file has one too
	return path == one.prefix && len(include) == 0 && one.mode != string(mirror.ModePush) && !one.Snapshot().Undecided
}

// valueAtDirectory returns the state of a value that is the prefix of a directory. It can have no file, so only its delete passes.
func valueAtDirectory() state.File {
	f := state.File{Mirrored: true}
	f.Fault, f.Verdict.Result = holdup.Fault(mirror.PrefixIsValue), progress.ResultPassed
	return f
}

// textWith is file for a template.
func (one *Mirror) textWith(path string, v record.Version, visible bool) (s mirror.Progress, mirrored bool) {
	used, text, mirrored := one.template.Uses(path)
	s, _ = one.Progress(one.template.Path())
	// Unmanaged would say that a deleted value has left its file behind. The rendered file belongs to the template, not to one value.
	s.Unmanaged = false
	switch {
	case s.MadeOf == nil: // the journal has no values unless the mirror can hold changes back
		s.SameText = !one.template.Altered(path)
	case s.MadeOf[path] == used: // the file has this value, whatever becomes of a later text
		text, s = s.Version, one.Text().WithVerdictOn(path, s)
	default:
		s.SameText = true
	}
	if s.SameText { // the file works, but no command has seen the value
		s.Verdict.Tests = 0
		s.Trial = s.Trial || one.Text().AwaitsProbe()
	}
	s.Missing = s.Missing || s.Version != text || text.IsZero()
	behind := used.Compare(v) < 0
	if !visible || v.IsZero() { // a delete, or without a version the removal by a rollout
		behind = !used.IsZero() && (behind || v.IsZero())
	}
	const outOfDate = "its file is not up to date; syncagent status there says why"
	unjudged := progress.Verdict{Result: progress.ResultUnjudged}
	switch {
	case behind && !visible && one.template.KeepsInEmptyList(path):
		s.Fault, s.Kind, s.Next = holdup.Fault("its list keeps this item, because it has no other"), progress.FaultLocal, unjudged
	case behind && one.template.AwaitsRepair(path, v): // no command sees it, whatever becomes of the texts that pass it
		s.Fault, s.Kind, s.Next = holdup.Fault(outOfDate), progress.FaultLocal, unjudged
	case !s.FaultOf.IsZero() && (s.FaultOf != text || behind): // of an earlier text
		s.Fault = holdup.Reason{}
	case !s.FaultOf.IsZero() && !one.Text().HasPlanned(path, used): // of the same text, before this value came
		s.Fault = holdup.Reason{}
	case !s.Fault.IsZero() && !s.Kind.Holds(): // it may name values that the asking host may not read
		s.Fault = holdup.Fault(outOfDate)
	}
	if s.Missing && !behind {
		s = one.Text().WithRefusalOf(path, used, outOfDate, s)
	}
	s = one.Text().WithAside(path, s)
	s.Version, s.FaultOf = used, record.Version{}
	return s, mirrored
}

// inText returns the version of a value that the file of a template was rendered from, as state.File.InOldText.
func (one *Mirror) inText(path string) string {
	file, _ := one.Progress(one.template.Path())
	switch {
	case file.Missing, file.Unmanaged:
		return ""
	case file.Version.IsZero():
		return api.NoFile
	case file.MadeOf == nil:
		return ""
	}
	return cmp.Or(kv.VersionText(file.MadeOf[path]), api.NoFile)
}

// hurry reports that somebody waits for the commands after a version of a path.
func (one *Mirror) hurry(path string, v record.Version) {
	switch {
	case one.triggers == nil:
	case one.template != nil: // its triggers know the text, which may not be rendered yet: the question comes again
		if used, text, uses := one.template.Uses(path); uses && (used.IsZero() || used.Compare(v) >= 0) {
			one.triggers.Hurry(text.WriteString())
		}
	case one.Takes(path):
		one.triggers.Hurry(v.WriteString())
	}
}
