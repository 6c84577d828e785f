package server

import (
	"fmt"
	"strings"
	"time"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/text/shell"
)

// endingInvitations returns a notice for each invitation that is due for renewal. It is no alarm, which all hosts would raise for a month.
func (s *service) endingInvitations(p *acl.Policy) (notices []*apiv1.Alarm) {
	now := time.Now()
	if s.Now != nil {
		now = s.Now()
	}
	for _, i := range p.InvitationsToRenew(now) {
		ends := "ends"
		if now.After(i.Until) {
			ends = "ended"
		}
		notices = append(notices, &apiv1.Alarm{
			Code:    "invitation",
			Subject: i.Name,
			Message: fmt.Sprintf("the invitation %s %s on %s: after that, no new or rebuilt host can join by it", i.Name, ends, i.Until.Format(time.DateOnly)),
			Hint: fmt.Sprintf("put the output of `%s` in its place; if you need none: `syncagent acl retire %s`",
				i.RenewCommand(), shell.Quote(i.Name)),
		})
	}
	return notices
}

const noticeCutOff = "cut-off"

// cutOff returns a notice if this host has lost all its bootstrap hosts. It is no alarm: they may be off while all others reach each other.
func (s *service) cutOff() []*apiv1.Alarm {
	const named = 3
	lines := s.Options.Peers.CutOff()
	if len(lines) == 0 {
		return nil
	}
	if len(lines) > named {
		lines = append(lines[:named], fmt.Sprintf("and %d more", len(lines)-named))
	}
	return []*apiv1.Alarm{{
		Code:    noticeCutOff,
		Message: "no bootstrap host answers, so this site may be cut off: " + strings.Join(lines, "; "),
		Hint:    "check the uplink and these hosts; `syncagent hosts` shows which hosts still exchange changes with this one",
	}}
}
