package lives

import (
	"slices"
	"time"
)

// subject is the group of rules that a seed concentrates on. Left to chance, most rules would meet their situation in one seed of fifty.
// So consecutive seeds take turns with the subjects, and with the chapters of each. All details are still random.
type subject struct {
	name  string
	sizes [][]int                      // of the roles
	shape func(l luck, r *role, i int) // gives the role with an index what the chapters need
	first *chapter                     // of every seed; may be nil
	deck  []*chapter                   // the chapters that take turns
	hand  int                          // so many of them make a history

	slowShare int // percent of the applications with a probe that are slow to come up
}

var subjects = []*subject{
	{
		name: "waves", sizes: [][]int{{3}, {2, 2}, {4}, {3}, {3, 2}, {4}, {2, 2}, {3, 1}, {5}}, shape: shapeForWaves,
		first: laterHostChapter, hand: 3, slowShare: 15,
		deck: []*chapter{
			stoppedChapter, overrideChapter, silentCanaryChapter, ruinChapter, slowChapter, stoppedChapter, overrideChapter, mixedChapter,
			deadCanaryChapter, ruinChapter, stoppedChapter, slowChapter, absenceChapter,
		},
	},
	{
		name: "rollouts", sizes: [][]int{{3}, {2, 2}, {2, 1}, {1, 2, 1}, {4}, {1, 1, 1}, {2, 2}, {3, 1}, {1, 2}, {2, 2, 1}}, shape: shapeForRollouts,
		first: goodRolloutChapter, hand: 4, slowShare: 15,
		deck: []*chapter{
			badRolloutChapter, bystanderChapter, overwriteChapter, resumeChapter, silentStepChapter,
			badRolloutChapter, rivalChapter, leftOutChapter, bystanderChapter, twoAdminsChapter, mixedChapter,
		},
	},
	{
		name: "locks", sizes: [][]int{{3}, {2}, {3}, {2, 1}, {3}, {2}, {3}}, shape: shapeForLocks,
		hand: 5, slowShare: 10,
		deck: []*chapter{
			failingHolderChapter, wayBackChapter, blockedLockChapter, checkInPlaceChapter, twoMirrorsChapter,
			troubledHolderChapter, revivalChapter, forcedLockChapter, mixedChapter,
		},
	},
	{
		name: "starts", sizes: [][]int{{2}, {2}, {3}, {2}, {2}, {1}, {2}}, shape: shapeForStarts,
		hand: 4, slowShare: 45,
		deck: []*chapter{
			trialInProbeChapter, joinInLockChapter, partsChapter, calmChapter, servicesFileChapter,
			trialInProbeChapter, joinInLockChapter, lateStartChapter, partsChapter, servicesFileChapter, mixedChapter,
		},
	},
}

// anySubject leaves the fleet to chance. Most of its fleets are small, since most faults need no more than a canary and two other hosts.
var anySubject = &subject{
	name:  "anything",
	sizes: [][]int{{2}, {2}, {2}, {3}, {3}, {3}, {3}, {4}, {4}, {5}, {2, 1}, {2, 1}, {2, 1}, {2, 1}, {3, 1}, {3, 1}, {2, 2}, {2, 2}, {1, 1, 1}, {2, 1, 1}},
	shape: func(luck, *role, int) {},
	first: calmChapter, hand: 2, slowShare: 20,
	deck: []*chapter{mixedChapter, slowChapter, mixedChapter, twoAdminsChapter, absenceChapter, mixedChapter, revivalChapter},
}

func subjectOf(seed uint64) *subject {
	if seed%10 == 0 {
		return anySubject
	}
	return subjects[seed%uint64(len(subjects))]
}

// roundOf counts the seeds of a subject.
func roundOf(seed uint64) int { return int(seed / uint64(len(subjects)) % 1e6) }

// plot returns the chapters of a history. It skips those for which the fleet has no application.
func (s *subject) plot(h *history) (plot []*chapter) {
	for i := range s.deck {
		c := s.deck[(roundOf(h.seed)*s.hand+i)%len(s.deck)]
		if len(plot) < s.hand && len(h.aimsOf(c)) > 0 {
			plot = append(plot, c)
		}
	}
	h.luck.Shuffle(len(plot), func(i, j int) { plot[i], plot[j] = plot[j], plot[i] })
	if s.first != nil {
		plot = slices.Insert(plot, 0, s.first)
	}
	return plot
}

// shapeForWaves gives all programs of a role the waves, and often adds a host that joins later.
func shapeForWaves(l luck, r *role, i int) {
	locks := l.percent(30)
	for _, p := range r.programs {
		p.waves, p.onChange = r.waves, true
		p.lock, p.sharesProcess = p.lock && locks, p.sharesProcess && locks
	}
	if r.size > 2 && l.percent(60) {
		r.programs[0].use(oneOf(l, roleLayout, appsLayout, selfLayout, defaultsLayout, defaultsLayout))
		r.special = nil // so that all hosts count
	}
	if i == 0 && r.size < 5 && l.percent(50) {
		r.size, r.grows = r.size+1, true
	}
}

// shapeForRollouts lets a role take part in all rollouts, or else makes its hosts bystanders.
func shapeForRollouts(l luck, r *role, i int) {
	r.reads = oneOf(l, "/", topPrefix, topPrefix)
	if i > 0 && ((r.size == 1 && l.percent(70)) || l.percent(15)) {
		r.reads = ""
	}
	r.programs[0].onChange = true
	if i == 0 && r.size > 2 && l.percent(35) { // the first host of all rollouts has an override
		r.programs[0].use(oneOf(l, pinLayout, defaultsLayout))
		r.special = []int{0}
	}
	locks := l.percent(30)
	for _, p := range r.programs {
		p.lock, p.sharesProcess = p.lock && locks, p.sharesProcess && locks
	}
}

// shapeForLocks gives the first role a lock, and often no waves, which would hide a fault of the lock.
func shapeForLocks(l luck, r *role, i int) {
	if i > 0 {
		return
	}
	r.reads = oneOf(l, "/", topPrefix, topPrefix, topPrefix, topPrefix, "")
	r.programs = r.programs[:1]
	if l.percent(50) {
		r.programs = append(r.programs, drawProgram(l, r.name, 2, r.waves, true))
	}
	if l.percent(60) { // mirrors, each with files of its own
		for i, p := range r.programs {
			p.use([]*layout{roleLayout, certsLayout}[i])
		}
	}
	waves, shared := oneOf(l, "", "", "", "1,all", r.waves), len(r.programs) > 1 && l.percent(40)
	for _, p := range r.programs {
		p.onChange, p.lock, p.check, p.probe = true, true, l.percent(70), l.percent(80)
		p.service = p.service || l.percent(20)
		p.waves, p.shareOutput, p.sharesProcess = waves, p.shareOutput && waves != "", shared
		p.hold = 3 * time.Second
		if shared {
			p.restartTakes = min(p.restartTakes, warmUp/2)
		}
	}
}

// shapeForStarts gives a role an application with a probe, and often a mirror of its certificate. One host often follows the services
// file, and under a lock another one joins later.
func shapeForStarts(l luck, r *role, _ int) {
	r.reads = oneOf(l, "/", topPrefix, topPrefix)
	r.programs = r.programs[:1]
	first := r.programs[0]
	if first.onlyService || first.prefix == certsPrefix || first.prefix == appsPrefix || l.percent(60) {
		first.use(roleLayout)
	}
	if l.percent(60) {
		r.programs = append(r.programs, drawProgram(l, r.name, 2, r.waves, false))
		r.programs[1].use(certsLayout)
	}
	waves, lock := oneOf(l, "", "1,all", "1,all", r.waves), r.size > 1 && l.percent(45)
	followShare := 60
	if lock { // a follower that waits for a lock costs several times the CPU time of a whole seed
		followShare = 12
	}
	r.follows = l.percent(followShare)
	for _, p := range r.programs {
		p.onChange, p.lock, p.check, p.sharesProcess = true, lock, l.percent(60), false
		p.waves, p.shareOutput = waves, p.shareOutput && waves != ""
		p.service = r.follows && l.percent(50)
		p.hold = 3 * time.Second
	}
	first.probe, first.service = l.percent(85), r.follows
	if lock && r.size == 2 {
		r.size, r.grows = r.size+1, true
	}
}
