package agent

import "rcd/wire"

// Receipts implements session.Handler.
func (a *agent) Receipts(receipts []wire.Receipt) {
	for _, r := range receipts {
		a.transfer.Fetched(r.Directory)
		a.receipts.Add(r)
	}
}
