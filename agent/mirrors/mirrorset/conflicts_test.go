package mirrorset

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/conflict"
	"syncagent/internal/record"
)

func TestConflictReportsAreBoundedAndCountEachOnce(t *testing.T) {
	file, now := filepath.Join(t.TempDir(), "conflicts.json"), time.Now()
	open := func() *conflictReports { return openConflictReports(file, quiet(), func([]string) {}) }
	var saved []conflict.Conflict
	for i := range maxReports + 1 {
		saved = append(saved, conflict.Conflict{Path: fmt.Sprint("/app/", i), Other: record.Version{HLC: record.HLC(i)}})
	}
	open().add(saved, "web1", now)
	r := open()
	r.add(saved[maxReports:], "web1", now)
	notices, total := r.notices(now)
	if len(notices) != listedReports+1 || total != maxReports+1 || len(r.now.Load().Reports) != maxReports {
		t.Fatalf("%d notices of %d conflicts, %d remembered", len(notices), total, len(r.now.Load().Reports))
	}
	if newest := saved[maxReports].Path; !strings.Contains(notices[0].GetMessage(), newest) {
		t.Errorf("the first notice is %v, want one of %s", notices[0], newest)
	}
}

func TestConflictDoesNotWaitForAnAuthorThatIsAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &conflicts{awaited: map[conflict.ID]awaitedContent{}}
		one := conflict.Conflict{Path: "/app/large", Host: "web2", Elsewhere: true}
		if waits, fetch := c.await(one.ID, record.PublicKey{}, false); !waits || fetch {
			t.Errorf("at first: waits %t, fetches %t", waits, fetch)
		}
		time.Sleep(authorWait)
		if waits, _ := c.await(one.ID, record.PublicKey{}, false); waits || !strings.Contains(one.Hint(), "web2 has it") {
			t.Errorf("later: waits %t, with the hint %q", waits, one.Hint())
		}
	})
}
