package writer

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
)

// noteAnswered takes the answer about one part. It fails if --wait connected has left out a host that has answered about an earlier
// part: that host may have half of the change.
func (a *awaiting) noteAnswered(r *apiv1.WaitResponse, question *apiv1.WaitRequest) error {
	if a.wait.GetConnected() && !question.GetConnected() { // that answer also lists the readers that are off
		return nil
	}
	var lost []string
	for _, name := range r.GetUnreached() {
		if slices.Contains(a.answered, name) {
			lost = append(lost, name)
		} else if !slices.Contains(a.unreached, name) {
			a.unreached = append(a.unreached, name)
		}
	}
	if len(lost) > 0 {
		return api.Errorf(api.CodeReplicas, "stored here, but %snot confirmed by %s, which became unreachable during the wait", a.what, cli.Some(lost)).
			WithHint("the others get it as soon as they are connected; `syncagent hosts PATH` shows the progress")
	}
	for i, h := range r.GetHosts() {
		if i == 0 {
			a.agentID = h.GetPeerId()
		} else if !slices.Contains(a.answered, h.GetName()) {
			a.answered = append(a.answered, h.GetName())
		}
	}
	return nil
}

// checkAlone follows a wait in which no other host has answered.
func (a *awaiting) checkAlone(ctx context.Context, e *expected) error {
	if !a.wait.GetConnected() || len(a.answered) > 0 {
		return nil
	}
	if !a.needsWitness() || (a.mirrored && a.reachesOthers(ctx)) {
		a.warnUnreached(a.unreached)
		return nil
	}
	return e.eachPart(func(part []pathVersion) error {
		return a.needsNoOther(ctx, a.question(part, nil), "stored here")
	})
}

// needsWitness reports whether --wait connected fails if the other readers are all off.
func (w *Writer) needsWitness() bool {
	forMirrors := w.plain || w.wait.GetStage() > apiv1.Stage_STAGE_STORED
	return forMirrors && (!w.MayBeAlone || w.Written > 0)
}

// reachesOthers reports whether the agent is connected to any member. Then it is not cut off, and the readers that do not answer are
// those that --wait connected is meant to skip.
func (w *Writer) reachesOthers(ctx context.Context) bool {
	r, _ := cli.Ask(ctx, w.env, w.agent.Agent.Peers, &apiv1.PeersRequest{}) // without an answer, none is known
	return slices.ContainsFunc(r.GetPeers(), (*apiv1.Peer).GetConnected)
}

// needsNoOther fails for a question to the connected hosts that only this host has answered, unless --wait all would ask no more: there
// are no other readers, or only invited ones that have stopped. Known says what this host alone has confirmed.
func (w *Writer) needsNoOther(ctx context.Context, question *apiv1.WaitRequest, known string) error {
	question = proto.CloneOf(question)
	question.Connected = false
	question.Stage = apiv1.Stage_STAGE_STORED
	r, err := w.askWait(ctx, question, lookTime)
	if err != nil || r.GetDone() {
		return err
	}
	return api.Errorf(api.CodeReplicas, "%s, but no other host was reached; not connected: %s", known, cli.Some(r.GetLacking())).
		WithHint("`syncagent hosts --connections` shows the connections\n" +
			"repeat the command later; or to accept the word of this host alone, name it in --wait, or use --for stored")
}

// warnUnreached says that --wait connected has succeeded on this host alone, if there are other readers.
func (w *Writer) warnUnreached(readers []string) {
	if len(readers) > 0 {
		w.env.Warn("no other host was reached, so only this one has confirmed the result; not connected: %s", cli.Some(readers))
	}
}
