package api

import (
	"cmp"
	"context"
	"slices"

	"rcd/model"
	"rcd/model/selector"
	"rcd/wire"
)

// cardsOf counts a job's GPUs (cards) by model, for wire.Job.Cards. It omits devices whose model
// and memory size are both unknown, and devices that have been removed from the cluster.
func (v *view) cardsOf(job *model.Job) (cards []wire.Card) {
	ranks := []*model.Job{job}
	if job.Hosts > 1 && job.Rank == 0 {
		ranks = v.Ranks(job)
	}
	counts, cuda := map[wire.Card]int{}, map[wire.Card]string{}
	for _, rank := range ranks {
		for _, id := range rank.Devices {
			if d := v.Device(id); d != nil && !d.IsSlot() {
				card := cardOf(d)
				if counts[card] == 0 {
					cuda[card], _ = d.Label("cuda")
				}
				counts[card]++
			}
		}
	}
	for card, count := range counts {
		if card.Model != "" || card.MemoryGiB != 0 {
			card.Count, card.CUDA = count, cuda[card]
			cards = append(cards, card)
		}
	}
	slices.SortFunc(cards, func(a, b wire.Card) int {
		return cmp.Or(cmp.Compare(a.MemoryGiB, b.MemoryGiB), cmp.Compare(a.Model, b.Model),
			cmp.Compare(a.Vendor, b.Vendor), cmp.Compare(a.ComputeCap, b.ComputeCap))
	})
	return cards
}

func cardOf(d *model.Device) (card wire.Card) {
	card.Model, _ = d.Label("model")
	card.Vendor, _ = d.Label("vendor")
	card.ComputeCap, _ = d.Label("compute_cap")
	card.Part = d.IsPart()
	if size, known := d.Label(anyGPU); known {
		card.MemoryGiB = selector.NewValue(size).CardGiB()
	}
	return card
}

// cardsAfterSubmit is cardsOf for a job that this controller has just submitted. The local state
// already includes the job, so a stale read is enough and avoids waiting for other controllers.
func (s *server) cardsAfterSubmit(ctx context.Context, job *model.Job) []wire.Card {
	if len(job.Devices) == 0 {
		return nil
	}
	v, err := s.viewOnce(ctx, ReadOptions{Stale: true})
	if err != nil || v.Job(job.Number) == nil {
		return nil
	}
	return v.cardsOf(job)
}

// cardsNote returns a parenthetical such as " (A30, 24G)" to follow a job's device IDs in a
// sentence, or "". For a multi-node job, it covers only the GPUs on job's own host.
func (v *view) cardsNote(job *model.Job) string {
	own := *job
	own.Hosts = 0
	if text := wire.CardsText(v.cardsOf(&own)); text != "" {
		return " (" + text + ")"
	}
	return ""
}
