package mirrorset

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/mirrortest"
	"syncagent/internal/test/testkit"
	"syncagent/sync/mirror"
	"syncagent/sync/spec"
)

// unaskedCase is a cause that changes files without a put, or must not.
type unaskedCase struct {
	name   string
	before func(*world) // while the application accepts everything
	works  string       // from then on: see appScript
	event  func(*world)
	want   unaskedResult
	// wantOfTemplate replaces want for templates, unless it is zero.
	wantOfTemplate unaskedResult
}

// unaskedResult is what the operator finds afterwards. Empty fields require nothing, except for state.
type unaskedResult struct {
	has, lacks  string // words in the files
	ran, spared string // commands
	neverLoaded string // a word that on_change has not seen
	state       string // empty: ok, without an alarm
	alarm, log  string
	probeFails  bool
}

// The rows are those of "Changes that bypass checks and waves" in docs/mirrors.md.
func unaskedCases() []unaskedCase {
	const all, needsEdit, stays = "crt=0 key=0 logo=0 site=good", "! has site=good", "the edit stays"
	edit := editing("site=good", "site=mine")
	confirm := onEachHost(func(h *simHost) {
		status, _ := h.running().Status()
		_, err := h.running().Confirm(h.w.t.Context(), &apiv1.ConfirmMirrorRequest{Name: status[0].GetName()}, nil)
		h.w.must(err)
	})
	restart, reboot := whileOff(), whileOff(emptyDirectories)
	newMode := whileOff(setting("file_mode", "0640"))
	grant := func(w *world) {
		op := mirrortest.PutOp("token", "1")
		op.Expires = time.Now().Add(2 * unaskedSettle)
		mirrortest.Write(w.t, w.store, op)
	}
	expire := func(*world) { time.Sleep(unaskedSettle) }
	steal := func(w *world) { w.putAsThief(mirrortest.PutOp("token", "1")) }
	revoke := func(w *world) {
		w.revoked = true
		w.setPolicy()
	}
	blind := func(w *world) {
		w.rights = "w"
		w.setPolicy()
	}
	noWaves := whileOff(setting("waves", nil))
	unguarded := whileOff(setting("waves", nil), setting("hold", nil), setting("check", nil), setting("probe", nil), setting("rollback", nil))
	keepsToken := unaskedResult{has: "token=1", state: "incomplete", alarm: mirror.KeepsVoid + ": /app/token"}
	purge := inOrder(working(needsEdit), emptyDirectories)
	staysEmpty := unaskedResult{lacks: all, spared: "on_change probe", state: "held", alarm: "it stays empty"}
	return []unaskedCase{
		{
			name: "an edit is checked and undone", event: edit,
			want: unaskedResult{has: all, ran: "check on_change probe", log: "a local edit was undone"},
		}, {
			name: "an edit stays if only its undo fails", works: needsEdit, event: edit,
			want: unaskedResult{has: "site=mine", spared: "on_change probe", state: "held", alarm: stays},
		}, {
			name: "it outlasts a restart", before: inOrder(working(needsEdit), edit), works: "false", event: restart,
			want: unaskedResult{has: "site=mine", spared: "check on_change probe", state: "held", alarm: stays},
		}, {
			name: "a confirmation undoes it", works: "is on_change || " + needsEdit, event: inOrder(edit, confirm),
			want: unaskedResult{has: all, ran: "on_change", probeFails: true},
		}, {
			name: "a new version replaces it", works: needsEdit, event: inOrder(edit, putting("site", "new")),
			want: unaskedResult{has: "site=new"},
		}, {
			name: "it blocks no other file", works: needsEdit + " && ! has key=mine",
			event:          inOrder(edit, editing("key=0", "key=mine"), putting("logo", "1")),
			want:           unaskedResult{has: "site=mine key=0 logo=1", neverLoaded: "site=good", state: "held", alarm: stays},
			wantOfTemplate: unaskedResult{has: all, state: "incomplete", probeFails: true}, // its one file fails either way
		}, {
			name: "it stays behind a stopped change", before: noWaves, works: "has site=mine", event: inOrder(putting("site", "bad"), edit),
			want: unaskedResult{has: "site=mine", spared: "on_change", state: "incomplete", alarm: "the check refused it"},
		}, {
			name: "an edit is undone if the check fails either way", works: "! is check", event: edit,
			want: unaskedResult{has: all},
		}, {
			name: "and so behind a stopped change", before: noWaves, works: "! is check", event: inOrder(putting("site", "bad"), edit),
			want: unaskedResult{has: all, state: "incomplete"},
		}, {
			name: "check_in_place judges no undo", before: whileOff(setting("check_in_place", true)), works: "! is check || " + needsEdit, event: edit,
			want: unaskedResult{has: all, spared: "check"},
		}, {
			name: "nor does a check without a view", before: whileOff(setting("check", []string{"/bin/sh", "-c", simNoView})), event: edit,
			want: unaskedResult{has: all},
		}, {
			name: "a refill is forced", works: "false", event: reboot,
			want: unaskedResult{has: all, ran: "on_change", spared: "check", state: "incomplete", probeFails: true},
		}, {
			name: "a running mirror leaves out a refill that fails", event: purge, want: staysEmpty,
		}, {
			name: "a refused refill outlasts a restart", before: purge, works: "false", event: restart, want: staysEmpty,
		}, {
			name: "a refused refill is tried again", before: purge, event: inOrder(expire),
			want: unaskedResult{has: all, ran: "on_change"},
		}, {
			name: "a refused refill keeps the last good state", before: inOrder(noWaves, working("! has logo=1"), putting("logo", "1"), purge),
			works: "! has logo=1", event: inOrder(expire),
			want: unaskedResult{has: all, neverLoaded: "logo=1", state: "incomplete"},
		}, {
			name: "a refused refill can be confirmed", before: purge, works: "! is check", event: confirm,
			want: unaskedResult{has: all, ran: "on_change"},
		}, {
			name: "a refused refill can be repaired", before: purge, works: needsEdit, event: putting("site", "new"),
			want: unaskedResult{has: "site=new logo=0", neverLoaded: "site=good"},
		}, {
			name: "a refused refill stops no other host", before: whileOff(setting("waves", []string{"1", "all"})), event: purgeAheadOfOthers,
			want: staysEmpty,
		}, {
			name: "retries never give up", works: "false", event: inOrder(reboot, func(*world) { time.Sleep(2 * time.Minute) }, working("true"), expire, expire),
			want: unaskedResult{has: all, log: "the probe succeeds again"},
		}, {
			name: "a newer value is guarded in a refill", before: noWaves, works: "! is check", event: whileOff(emptyDirectories, putting("site", "bad")),
			want: unaskedResult{has: all, neverLoaded: "site=bad", state: "incomplete"},
		}, {
			name: "even if other hosts run it", before: whileOff(setting("waves", []string{"1", "all"})), event: rebootBehindOthers,
			want: unaskedResult{has: all, ran: "check", neverLoaded: "site=new", state: "incomplete"},
		}, {
			name: "so is a delete", before: noWaves, works: "! is check", event: whileOff(emptyDirectories, putting("site", "")),
			want: unaskedResult{has: all, state: "incomplete"},
		}, {
			name: "and a rollout", works: "! is check", event: whileOff(emptyDirectories, func(w *world) { w.beginRollout("1") }),
			want: unaskedResult{has: all, neverLoaded: "logo=1", state: "incomplete"},
		}, {
			name: "and a changed template", works: "! is check", event: whileOff(emptyDirectories, onEachHost(func(h *simHost) { h.edit = "more" })),
			want:           unaskedResult{has: all},
			wantOfTemplate: unaskedResult{has: all, neverLoaded: "more", state: "incomplete"},
		}, {
			name: "a first fill is guarded", event: whileOff(onEachHost(func(h *simHost) { h.top = h.w.t.TempDir() }), working("! is check")),
			want: unaskedResult{lacks: all, spared: "on_change", state: "incomplete"},
		}, {
			name: "an expired value is not refilled", before: grant, works: "! is check", event: whileOff(emptyDirectories, expire, expire),
			want:           unaskedResult{has: all, lacks: "token=1", spared: "check"},
			wantOfTemplate: unaskedResult{lacks: "token=1", spared: "on_change", state: "incomplete"},
		}, {
			name: "nor a revoked one", before: steal, event: whileOff(emptyDirectories, revoke),
			want: unaskedResult{has: all, lacks: "token=1", neverLoaded: "token=1"},
		}, {
			name: "nor an unreadable one", before: blind, event: reboot,
			want:           unaskedResult{lacks: all, log: "do not return"},
			wantOfTemplate: unaskedResult{lacks: all, state: "incomplete"},
		}, {
			name: "a hold ends with a warning", event: reboot,
			before:         inOrder(unguarded, func(w *world) { w.write(map[string]string{"crt": "", "key": "", "logo": "", "site": ""}) }),
			want:           unaskedResult{lacks: all, log: "/app/logo /app/site"},
			wantOfTemplate: unaskedResult{lacks: all},
		}, {
			name: "a new mode is probed, also after a restart", works: `is on_change || [ -z "$(find -L "$dir"/* -perm 640)" ]`, event: inOrder(newMode, restart),
			want:           unaskedResult{has: all, ran: "on_change", spared: "check", probeFails: true},
			wantOfTemplate: unaskedResult{has: all, spared: "on_change", state: "incomplete"},
		}, {
			name: "a change that passes ends the note", works: "has site=new || is on_change", event: inOrder(reboot, putting("site", "new")),
			want: unaskedResult{has: "site=new", log: "the probe fails after a forced step"},
		}, {
			name: "expiry", before: grant, works: "is on_change || has token=1", event: expire,
			want:           unaskedResult{lacks: "token=1", spared: "check", log: `path=token cause="its value has expired"`, probeFails: true},
			wantOfTemplate: keepsToken,
		}, {
			name: "revocation", before: steal, works: "! is probe || has token=1", event: revoke,
			want:           unaskedResult{lacks: "token=1", spared: "check", log: `path=token cause="its author was revoked`, probeFails: true},
			wantOfTemplate: keepsToken,
		}, {
			name: "revocation without guards", event: revoke,
			before:         inOrder(steal, onEachHost(func(h *simHost) { h.edit = `{{ key "/app/token" }}` }), unguarded),
			want:           unaskedResult{lacks: "token=1", log: "path=token cause="},
			wantOfTemplate: keepsToken,
		}, {
			name: "a rollout is taken back", before: func(w *world) { w.beginRollout("1") }, event: func(w *world) { w.endRollout(false) },
			want:           unaskedResult{has: all, ran: "probe", spared: "check"},
			wantOfTemplate: unaskedResult{has: all, ran: "check probe"},
		}, {
			name: "a lost right removes nothing", event: blind,
			want:           unaskedResult{has: all, spared: "on_change", state: "held"},
			wantOfTemplate: unaskedResult{has: all, spared: "on_change", state: "incomplete"},
		}, {
			name: "nor does an older store", event: whileOff(func(w *world) { w.store = w.thief }),
			want: unaskedResult{has: all, spared: "on_change", state: "incomplete"},
		}, {
			name: "a restart runs no command", before: edit, event: restart,
			want: unaskedResult{has: all, spared: "check on_change probe"},
		},
	}
}

// rebootBehindOthers has two hosts miss a change, and return without files and with a failing check. It leaves only these in the world.
func rebootBehindOthers(w *world) {
	everyone := w.hosts
	late := &world{t: w.t, hosts: everyone[2:]}
	whileOff(emptyDirectories, working("! is check"), func(*world) {
		w.write(map[string]string{"site": "new"})
		time.Sleep(6 * time.Minute) // the waves give a silent host five
		w.wantCurrent(everyone[:2]...)
	})(late)
	time.Sleep(unaskedSettle)
	for _, h := range late.hosts {
		if h.state() == "" {
			w.t.Errorf("the directory stays empty while the others run: %s", h)
		}
	}
	whileOff(func(*world) { w.hosts = late.hosts })(w)
}

// purgeAheadOfOthers has the first two hosts refuse their refill before a change. It leaves only these in the world.
func purgeAheadOfOthers(w *world) {
	first := &world{t: w.t, hosts: w.hosts[:2]}
	inOrder(working("! has site=good"), emptyDirectories)(first)
	inOrder(putting("logo", "1"))(w)
	w.wantCurrent(w.hosts[2:]...)
	whileOff(func(*world) { w.hosts = first.hosts })(w)
}

func TestChangesWithoutAPut(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for _, c := range unaskedCases() {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				w, log := worldWithApplications(t)
				if c.before != nil {
					inOrder(c.before)(w)
				}
				working(cmp.Or(c.works, "true"))(w)
				for _, h := range w.hosts {
					for _, command := range appCommands {
						w.must(os.RemoveAll(filepath.Join(h.top, command)))
					}
				}
				inOrder(c.event)(w)
				if c.want.probeFails { // the application has its timeout to come up
					time.Sleep(spec.DefaultTimeout)
					synctest.Wait()
				}
				for _, h := range w.hosts {
					want := c.want
					if h.template {
						want = cmp.Or(c.wantOfTemplate, want)
					}
					want.require(h, log)
				}
			})
		})
	}
}

func (want unaskedResult) require(h *simHost, logFile string) {
	expect := func(holds bool, what, detail string) {
		if !holds {
			h.w.t.Errorf("want %s %q: %s", what, detail, h)
		}
	}
	words := strings.Fields(h.state())
	for word := range strings.FieldsSeq(want.has) {
		expect(slices.Contains(words, word), "files with", word)
	}
	for word := range strings.FieldsSeq(want.lacks) {
		expect(!slices.Contains(words, word), "files without", word)
	}
	for command := range strings.FieldsSeq(want.ran) {
		expect(len(h.saw(command)) > 0, "a run of", command)
	}
	for command := range strings.FieldsSeq(want.spared) {
		expect(len(h.saw(command)) == 0, "no run of", command)
	}
	loaded := strings.Fields(strings.Join(h.saw("on_change"), " "))
	expect(!slices.Contains(loaded, want.neverLoaded), "no load of", want.neverLoaded)

	h.running().updateAlarms() // in virtual time, its last tick can fall into the very instant of a retry
	mirrors, _ := h.running().Status()
	status, alarms := mirrors[0], ""
	for _, a := range h.running().o.Alarms.Messages() {
		alarms += a.GetMessage()
	}
	expect(status.GetState() == cmp.Or(want.state, "ok"), "the state", cmp.Or(want.state, "ok"))
	expect(strings.Contains(alarms, want.alarm) && (alarms == "") == (want.state == ""), "the alarm", want.alarm)
	expect(strings.Contains(status.GetPublicError(), mirror.KeepsVoid) == strings.Contains(want.alarm, mirror.KeepsVoid), "others to learn", want.alarm)
	noted := strings.Contains(strings.Join(status.GetNotes(), " "), "the probe fails")
	expect(status.GetProbeFails() == want.probeFails && noted == want.probeFails, "the opposite of the note", "the probe fails")

	log, err := os.ReadFile(logFile)
	h.w.must(err)
	says := func(line string) bool {
		return strings.Contains(line, "host="+h.name) && strings.Contains(line, want.log)
	}
	expect(want.log == "" || slices.ContainsFunc(strings.Split(string(log), "\n"), says), "a log with", want.log)
}
