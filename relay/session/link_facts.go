package session

import (
	"bytes"
	"context"
	"slices"
	"time"

	"rcd/internal/codec"
	"rcd/model"
	"rcd/wire"
)

// maxFactsBytes limits one message of facts. It is well below the limit of a log entry. A single
// set of labels may be larger.
const maxFactsBytes = 128 << 10

// factKey identifies one fact of a host.
type factKey struct {
	sheet bool
	name  string
}

// FactBook tracks which facts the leader has acknowledged in one session. Only one message is
// unacknowledged at a time. Not safe for concurrent use.
type FactBook struct {
	confirmed map[factKey]string // acknowledged by the leader
	sent      map[factKey]string // in the unacknowledged message; may be nil
	settled   *wire.Facts        // facts that are all confirmed; may be nil
	// full are the devices that have model.FullLabel in the lease table, whatever becomes of the unacknowledged
	// message. sentFull have it in that message.
	full     map[string]bool
	sentFull []string
	seq      uint64
	at       time.Time // when it was sent
}

// Start starts a session. If the digest of the leader matches the facts of the host, nothing needs
// to be sent.
func (b *FactBook) Start(held wire.Facts, digest []byte) {
	b.confirmed, b.sent, b.settled = map[factKey]string{}, nil, nil
	b.full = map[string]bool{}
	if bytes.Equal(held.Digest(), digest) {
		for _, d := range held.Labels {
			b.full[d.Name] = isFull(d)
		}
		for _, item := range items(held) {
			b.confirmed[item.key] = item.text
		}
	}
}

// Next returns the next message to send, or may be nil. A message without a response
// within resendInterval counts as lost.
func (b *FactBook) Next(held wire.Facts, now time.Time) *wire.Facts {
	if b.confirmed == nil || b.sent != nil && now.Sub(b.at) < resendInterval {
		return nil
	}
	if b.settled != nil && sameFacts(*b.settled, held) {
		return nil // the usual case, after each change of a job
	}
	b.settled = nil
	var out wire.Facts
	sent := map[factKey]string{}
	size := 0
	for i, item := range items(held) {
		if item.key.sheet && len(out.Labels) > 0 && size+sheetBytes(held) > maxFactsBytes {
			break // send all sheets together, because one that grows may need the space that another one frees
		}
		if confirmed, ok := b.confirmed[item.key]; ok && confirmed == item.text {
			continue
		}
		if size += len(item.text); size > maxFactsBytes && len(sent) > 0 {
			break
		}
		sent[item.key] = item.text
		delete(b.confirmed, item.key) // without a response, the table may have either value
		if item.key.sheet {
			out.Sheets = append(out.Sheets, held.Sheets[i-len(held.Labels)])
		} else {
			out.Labels = append(out.Labels, held.Labels[i])
		}
	}
	if b.sent = nil; len(sent) == 0 {
		b.settled = cloneFacts(held)
		return nil
	}
	b.sentFull = nil
	for _, d := range out.Labels {
		if isFull(d) {
			b.sentFull = append(b.sentFull, d.Name)
		} else {
			delete(b.full, d.Name)
		}
	}
	b.seq++
	out.Seq, b.sent, b.at = b.seq, sent, now
	return &out
}

// Acked processes the response to the unacknowledged message. It ignores responses to earlier ones.
func (b *FactBook) Acked(seq uint64) bool {
	if b.sent == nil || seq != b.seq {
		return false
	}
	for k, text := range b.sent {
		b.confirmed[k] = text
	}
	for _, name := range b.sentFull {
		b.full[name] = true
	}
	b.sent = nil
	return true
}

// lacksFull reports whether a device is full, and the leader has not acknowledged that yet.
func (b *FactBook) lacksFull(held wire.Facts) bool {
	return slices.ContainsFunc(held.Labels, func(d model.DeviceLabels) bool { return !b.full[d.Name] && isFull(d) })
}

func isFull(d model.DeviceLabels) bool {
	return slices.ContainsFunc(d.Labels, func(l model.KV) bool { return l.Key == model.FullLabel })
}

func sameFacts(a, b wire.Facts) bool {
	return slices.Equal(a.Sheets, b.Sheets) && slices.EqualFunc(a.Labels, b.Labels, func(x, y model.DeviceLabels) bool {
		return x.Name == y.Name && slices.Equal(x.Labels, y.Labels)
	})
}

func cloneFacts(f wire.Facts) *wire.Facts {
	f.Labels, f.Sheets = slices.Clone(f.Labels), slices.Clone(f.Sheets)
	for i := range f.Labels {
		f.Labels[i].Labels = slices.Clone(f.Labels[i].Labels)
	}
	return &f
}

func sheetBytes(f wire.Facts) (n int) {
	for _, s := range f.Sheets {
		n += len(s.Body)
	}
	return n
}

// item is one fact as comparable text.
type item struct {
	key  factKey
	text string
}

// items lists the labels and then the sheets, in order.
func items(f wire.Facts) []item {
	all := make([]item, 0, len(f.Labels)+len(f.Sheets))
	for _, d := range f.Labels {
		all = append(all, item{factKey{name: d.Name}, string(codec.MustMarshal(d.Labels))})
	}
	for _, s := range f.Sheets {
		all = append(all, item{factKey{sheet: true, name: s.Name}, s.Body})
	}
	return all
}

// sendFacts sends the facts that the leader does not have yet.
func (s *linkSession) sendFacts(held wire.Facts) error {
	msg := s.facts.Next(held, time.Now())
	if msg == nil {
		return nil
	}
	return s.out.send(wire.AgentMessage{Facts: msg})
}

// factsAcked processes the response of the leader and sends the next facts, and the outcomes that have
// waited for these.
func (s *linkSession) factsAcked(ack wire.FactsAck) error {
	if !s.facts.Acked(ack.Seq) {
		return nil
	}
	if ack.Code != "" {
		s.link.log.Warn("the leader rejected labels or usage sheets of this host; they are sent again after a change", "code", ack.Code, "message", ack.Message)
	}
	return s.report(false)
}

// faultState is the state of a fault in this session.
type faultState struct {
	at    time.Time
	acked bool
}

// sendFaults sends every fault once, and again without a response.
func (s *linkSession) sendFaults(now time.Time) error {
	sent := map[model.Fault]faultState{}
	for _, f := range s.link.handler.Faults() {
		before, known := s.faults[f]
		if known && (before.acked || now.Sub(before.at) < resendInterval/2) {
			sent[f] = before
			continue
		}
		if err := s.out.send(wire.AgentMessage{Fault: &f}); err != nil {
			return err
		}
		sent[f] = faultState{at: now}
	}
	s.faults = sent
	return nil
}

// drainCall is one call of Drain.
type drainCall struct {
	request wire.HostDrain
	ack     chan wire.HostDrainAck // capacity 1; closed if the session ends without a response
}

// Drain asks the leader to start or end the drain of this host, and returns its response. It waits
// for a session with a leader and repeats the request in the next session, until ctx ends. After an
// error, the request may have been processed.
func (l *Link) Drain(ctx context.Context, request wire.HostDrain) (wire.HostDrainAck, error) {
	for {
		call := drainCall{request, make(chan wire.HostDrainAck, 1)}
		select {
		case l.drains <- call:
		case <-ctx.Done():
			return wire.HostDrainAck{}, ctx.Err()
		}
		select {
		case ack, ok := <-call.ack:
			if ok {
				return ack, nil
			}
		case <-ctx.Done():
			return wire.HostDrainAck{}, ctx.Err()
		}
	}
}

// drains returns the channel for the next call of Drain, or nil while one is in progress.
func (s *linkSession) drains() <-chan drainCall {
	if !s.welcomed || s.drain != nil {
		return nil
	}
	return s.link.drains
}

// sendDrain sends the pending request, if there is one.
func (s *linkSession) sendDrain() error {
	if s.drain == nil {
		return nil
	}
	return s.out.send(wire.AgentMessage{Drain: &s.drain.request})
}

func (s *linkSession) drainAcked(ack wire.HostDrainAck) {
	if s.drain != nil && ack.HostDrain == s.drain.request { // otherwise the response is for an earlier call
		s.drain.ack <- ack
		s.drain = nil
	}
}
