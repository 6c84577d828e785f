package fleet

import (
	"context"
	"fmt"
	"slices"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/erasure"
	"syncagent/internal/record"
)

// A host answers the question about an erasure from its present state, and judges by the items in the question, signed or not. So the same
// question gives the warnings before an admin signs, and the confirmation afterwards.

const (
	// erasureTime is how long a host on a LAN has for its answer. It may wait two seconds for its services.
	erasureTime = 5 * time.Second
	// obstaclesOfAKind is how many obstacles with one reason an answer has at most, and maxObstacles how many in all.
	obstaclesOfAKind, maxObstacles = 10, 100
)

// erasureQuestion is an apiv1.ErasureQuestion that is valid.
type erasureQuestion struct {
	items []erasure.Item
	empty []record.Tag
	dirs  []record.Tag // an asker that leaves some out deceives only itself
}

func parseErasureQuestion(m *apiv1.ErasureQuestion) (q erasureQuestion, err error) {
	count := len(m.GetItems()) / erasure.ItemSize
	if count == 0 || count > erasure.MaxAsked || len(m.GetEmpty()) > count {
		return q, fmt.Errorf("want 1 to %d items, and no more empty paths than items", erasure.MaxAsked)
	}
	if len(m.GetDirs()) > erasure.MaxAsked {
		return q, fmt.Errorf("want at most %d directories", erasure.MaxAsked)
	}
	q.empty, err = parseKeys(m.GetEmpty())
	if err != nil {
		return q, err
	}
	q.dirs, err = parseKeys(m.GetDirs())
	if err != nil {
		return q, err
	}
	q.items, err = erasure.ParseItems(m.GetItems())
	return q, err
}

func parseKeys(list [][]byte) (keys []record.Tag, err error) {
	for _, key := range list {
		if len(key) != len(record.Tag{}) {
			return nil, fmt.Errorf("the key of a path has %d bytes, not %d", len(record.Tag{}), len(key))
		}
		keys = append(keys, record.Tag(key))
	}
	return keys, nil
}

// AnswerErasure implements hostquestion.Values.
func (o Responder) AnswerErasure(asker record.PublicKey, q *apiv1.ErasureQuestion) *apiv1.ErasureAnswer {
	ctx, cancel := context.WithTimeout(context.Background(), erasureTime)
	defer cancel()
	return o.erasureFor(ctx, asker, q)
}

// erasureFor returns the answer without the details that the asker may not read. The asker may be this agent.
func (o Responder) erasureFor(ctx context.Context, asker record.PublicKey, m *apiv1.ErasureQuestion) *apiv1.ErasureAnswer {
	rights := o.Store.Policy()
	obstacles, showsSingle, err := o.erasing(ctx, asker, m)
	if err != nil {
		obstacles = []erasure.Obstacle{{Reason: erasure.Failed, Detail: err.Error(), DetailOf: "/"}}
	}
	answer := &apiv1.ErasureAnswer{PolicySerial: rights.Serial(), ShowsSingle: showsSingle}
	counts := map[erasure.Reason]int{}
	for _, one := range obstacles {
		counts[one.Reason]++
		if counts[one.Reason] > obstaclesOfAKind {
			continue
		}
		told := &apiv1.ErasureAnswer_Obstacle{Code: string(one.Reason)}
		if one.DetailOf == "" || asker == o.Self || rights.MayReadPath(asker, one.DetailOf) {
			told.Detail, told.DetailOf = shortText(one.Detail), one.DetailOf
		}
		answer.Obstacles = append(answer.Obstacles, told)
	}
	return answer
}

// erasing asks the store, and then the mirrors: they can fetch a version until the store has dropped it.
//
// Anybody can invent items. So values and mirrors are looked at only for the paths that an order names, or that the asker may read. For
// any other path the store says "behind".
func (o Responder) erasing(ctx context.Context, asker record.PublicKey, m *apiv1.ErasureQuestion) (obstacles []erasure.Obstacle, showsSingle bool, err error) {
	q, err := parseErasureQuestion(m)
	if err != nil {
		return nil, false, err
	}
	ordered := o.Store.Erasures()
	unordered := func(key record.Tag) bool { return !ordered.Has(key) }
	skipsEmpty := slices.ContainsFunc(q.empty, unordered)
	obstacles, showsSingle, err = o.Store.Erasing(q.items, slices.DeleteFunc(q.empty, unordered))
	if err != nil {
		return nil, false, err
	}
	open, err := o.itemsOpenTo(asker, ordered, q.items)
	if err != nil {
		return nil, false, err
	}
	if len(obstacles) == 0 && (skipsEmpty || len(open) < len(q.items)) { // the order has come a moment ago
		obstacles = append(obstacles, erasure.Obstacle{Reason: erasure.Behind})
	}
	if len(open) > 0 {
		obstacles = append(obstacles, o.Mirrors.Erasing(ctx, open, q.dirs)...)
	}
	return obstacles, showsSingle, nil
}

// itemsOpenTo returns the items whose paths an order names, or the asker may read.
func (o Responder) itemsOpenTo(asker record.PublicKey, ordered *erasure.Set, items []erasure.Item) (open []erasure.Item, err error) {
	snap, err := o.Store.Snapshot()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	rights := o.Store.Policy()
	hidden := func(tags []record.Tag) bool { return !rights.MayRead(asker, tags) }
	for _, i := range items {
		isOpen := ordered.Has(i.Path)
		if !isOpen {
			lists, err := snap.SlotTags(i.Path)
			if err != nil {
				return nil, err
			}
			isOpen = len(lists) > 0 && !slices.ContainsFunc(lists, hidden) // one list proves nothing: any writer can forge it
		}
		if isOpen {
			open = append(open, i)
		}
	}
	return open, nil
}
