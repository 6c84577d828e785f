package source

import (
	"context"
	"maps"
	"time"

	"syncagent/agent/client"
	"syncagent/internal/record"
)

// This file asks all agents of a client whether they have some deletes. A mirror has seen those deletes earlier, perhaps on another
// agent than the one that the client uses now. The type failover acts on the answers: it hides the deleted values, or shows them again.

const (
	// surveyTimeout is how long one agent may take to answer.
	surveyTimeout = 5 * time.Second
	// surveyPerPath is added to that time for each path in the question.
	surveyPerPath = time.Millisecond
)

// findings are the result of a survey. A path is in none of the lists if only another agent has its delete, or if that is still unknown.
type findings struct {
	// void has the paths whose delete no longer counts: the policy has revoked it, or every agent has said that it lacks the delete.
	void []string
	// replaced has the paths for which the agent in use knows the delete, and shows a value all the same.
	replaced []string
	// arrived has the paths that the agent in use shows as deleted.
	arrived []string
	// better moves the client to an agent with a delete that the agent in use lacks. It is nil if there is no such agent.
	better func()
}

// survey asks the agents about deletes, which are given by path. It begins with the agent in use, and asks each further agent only about
// the deletes that are still unresolved.
//
// An agent that does not answer, or may not read a path, may be the one that has the delete. Such a delete does not become void.
func survey(ctx context.Context, c *client.Client, deletes map[string]record.Version) (f findings) {
	unresolved := maps.Clone(deletes)
	lacking := map[string]int{} // by path, how many agents lack the delete
	agents := 0
	for kv, use := range c.EachAgent() {
		agents++
		asked := knownRequest(unresolved)
		limited, cancel := context.WithTimeout(ctx, surveyTimeout+time.Duration(len(asked))*surveyPerPath)
		answers, err := (&client.Client{KV: kv}).Known(limited, asked)
		cancel()
		if err != nil || len(answers) != len(asked) {
			continue
		}
		for i, a := range answers {
			path := asked[i].GetPath()
			switch {
			case a.GetWithdrawn(): // this agent may not read the path
				continue
			case a.GetRevoked():
				f.void = append(f.void, path)
			case !a.GetKnown():
				lacking[path]++
				continue
			case agents > 1: // it has the delete, and is not the agent in use
				f.better = use
			case a.GetDeleted() != nil:
				f.arrived = append(f.arrived, path)
			default:
				f.replaced = append(f.replaced, path)
			}
			delete(unresolved, path)
		}
	}
	for path, n := range lacking {
		if n == agents {
			f.void = append(f.void, path)
		}
	}
	return f
}
