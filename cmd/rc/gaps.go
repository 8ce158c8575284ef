package main

import (
	"rcd/cmd/rc/internal/describe"
	"rcd/wire"
)

// gapNotes collects the gaps of the pages of a list, because one gap can span several pages.
type gapNotes struct {
	node string
	gaps []wire.LogGap
}

// add collects the gaps of a page.
func (n *gapNotes) add(node string, gaps []wire.LogGap) {
	for _, gap := range gaps {
		n.node, n.gaps = node, wire.AddGap(n.gaps, gap)
	}
}

// flush prints the collected gaps.
func (n *gapNotes) flush(a *app) {
	for _, gap := range n.gaps {
		a.logf("%s lacks %s", n.node, gap)
	}
	if len(n.gaps) > 0 {
		a.logf("%s", describe.GapAdvice)
	}
	n.gaps = nil
}
