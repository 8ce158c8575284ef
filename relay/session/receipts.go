package session

import (
	"rcd/model"
	"rcd/wire"
)

// maxReceipts limits the receipts in one message, which then needs less than half of
// wire.MaxAgentMessage even if the owners have long names.
const maxReceipts = 512

// ReceiptTable is the part of the cluster state that ReceiptsOf reads.
type ReceiptTable interface {
	ReceiptsFor(host string, after uint64, limit int) []*model.Job
}

// ReceiptsOf returns one message's worth of the receipts for a host whose serial exceeds after,
// sorted by serial.
func ReceiptsOf(view ReceiptTable, host string, after uint64) (receipts []wire.Receipt) {
	for _, j := range view.ReceiptsFor(host, after, maxReceipts) {
		receipts = append(receipts, wire.Receipt{
			Directory: j.DirectoryNumber(host), Owner: j.OwnerKey(), Digest: j.Work.Receipt.Digest, Serial: j.Work.Receipt.Serial,
		})
	}
	return receipts
}

// sendReceipts sends the receipts that this session has not sent yet. They need no acknowledgment,
// because a message can be lost only with its session, and the next session repeats them all.
func (s *controlSession) sendReceipts() error {
	for {
		receipts := s.hub.backend.Receipts(s.hello.Host, s.lastSerial)
		if len(receipts) == 0 {
			return nil
		}
		if err := s.out.send(wire.AgentMessage{Receipts: &wire.Receipts{List: receipts}}); err != nil {
			return err
		}
		s.lastSerial = receipts[len(receipts)-1].Serial
	}
}
