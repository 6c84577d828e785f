package lives

import (
	"testing"
	"testing/synctest"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
)

// withTwoHosts runs a test in a network of two hosts, where the key "job" may read.
func withTwoHosts(t *testing.T, test func(l *life, a, b *host, sign func(at *host, args ...string) result)) {
	synctest.Test(t, func(t *testing.T) {
		l := newLife(t, 1, false)
		a, b := l.hosts[0], l.newHost(core)
		l.admit(b)
		_, key := l.newKey(a)
		l.sign(a, "acl", "apply", l.edited(a, "@web peer\n", "@web peer\nidentity job "+key+"\njob /app read\n"))
		l.quiet()
		test(l, a, b, func(at *host, args ...string) result { return at.try(append(args, "--admin-key", l.admins[0])...) })
	})
}

func TestRepeatedPolicySucceedsIfTheHostThatIsOffHadIt(t *testing.T) {
	withTwoHosts(t, func(l *life, a, b *host, sign func(*host, ...string) result) {
		narrow := l.edited(a, "job /app read\n", "")
		sign(a, "acl", "apply", narrow).expect(l.t, cli.ExitOK, "confirmed by 1 other member")
		time.Sleep(time.Minute)
		b.stop()
		time.Sleep(time.Minute)
		sign(a, "acl", "apply", narrow).expect(l.t, cli.ExitOK, "nothing to change")
	})
}

func TestRepeatedRetirementFailsAfterALaterAddition(t *testing.T) {
	withTwoHosts(t, func(l *life, a, b *host, sign func(*host, ...string) result) {
		b.stop()
		time.Sleep(time.Minute)
		sign(a, "acl", "retire", "job").expect(l.t, cli.ExitReplicas, "on this host only")
		sign(a, "acl", "invite", "@web").expect(l.t, cli.ExitOK, "")
		sign(a, "acl", "retire", "job").expect(l.t, cli.ExitReplicas, "on this host only")
	})
}

// A backup has no addresses, so the restored host cannot tell whether the others run.
func TestRestoredHostCountsTheMembersOfItsBackup(t *testing.T) {
	withTwoHosts(t, func(l *life, _, _ *host, sign func(*host, ...string) result) {
		l.loseAll()
		sign(l.anyLive(), "acl", "retire", "job").expect(l.t, cli.ExitReplicas, "on this host only")
	})
}
