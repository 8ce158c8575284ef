package filecopy

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"path/filepath"
	"strings"
)

// Relay connects a Pull to a destination on another host. It must call push once, with a connection
// to Serve on that host, and return push's error or a more informative one. push closes the
// connection. Source failures are reported by Pull, not by push.
type Relay func(ctx context.Context, push func(io.ReadWriteCloser) error) error

// pullRelayed implements Pull when Options.Relay is set. It only forwards messages, so the two
// hosts compare, resume and verify files as in any other copy.
func pullRelayed(ctx context.Context, conn io.ReadWriteCloser, from, to string, o Options) (Result, error) {
	offer, err := Request(ctx, conn, from, o)
	if err != nil {
		return Result{}, err
	}
	name, err := relayedName(offer.list, from, o)
	if err != nil {
		offer.Close()
		return Result{}, err
	}
	// For a single source, do not let a new directory appear on the destination if any file is
	// unreadable. A partial copy of a volume would look complete.
	offer.list[0].Whole = !offer.list[0].Several
	return relayOffer(ctx, offer, &request{Version: version, Operation: opPush, Path: []byte(filepath.ToSlash(to)), Name: []byte(name)}, o)
}

// relayOffer pushes the files of offer to the host that Options.Relay reaches. ask is the request
// to send to that host. relayOffer closes offer.
func relayOffer(ctx context.Context, offer *Offer, ask *request, o Options) (Result, error) {
	o.normalize()
	m := &merger{offers: []*Offer{offer}, note: o.Note, meter: newRelayMeter(offer.list, o.Progress)}
	for i, e := range offer.list {
		m.list = append(m.list, offered{entry: e, index: i})
	}
	var finished done
	var sourceErr error
	err := o.Relay(ctx, func(destination io.ReadWriteCloser) (err error) {
		m.link = newLink(destination)
		_, stop := m.link.guard(ctx, o.Silence)
		_ = m.link.sendValue(kindRequest, ask) // run reports a broken connection
		finished, err = m.run()
		if err != nil && m.culprit != nil {
			sourceErr, err = m.cause, nil
		}
		return stop(err)
	})
	if m.link == nil { // the destination could not be reached
		offer.Close()
	}
	result := resultOf(offer.list, finished)
	result.Sent = m.meter.now.Sent
	return result, cmp.Or(err, sourceErr)
}

// relayedName returns the request.Name to send to the destination. It also rejects listed names
// that the user did not request, because the destination never sees the original request.
func relayedName(list []entry, from string, o Options) (string, error) {
	if !pullRequest(from, o).selects() {
		return nameOf(from), nil
	}
	allowed := requested(append([]string{from}, o.More...))
	if !list[0].Several {
		name := string(list[0].Name)
		if name != "" && !allowed(name) {
			return "", fmt.Errorf("%w: %q was not requested", errMessage, name)
		}
		return cmp.Or(name, nameOf(from)), nil
	}
	for _, e := range list[1:] {
		if top, _, _ := strings.Cut(string(e.Path), "/"); !allowed(top) {
			return "", fmt.Errorf("%w: %q was not requested", errMessage, top)
		}
	}
	return "", nil
}

// relayMeter derives progress from forwarded messages. Files are requested in order, so the
// destination has everything before the current one.
type relayMeter struct {
	before []int64 // total size of the entries preceding each entry
	now    Progress
	report func(Progress)
}

func newRelayMeter(list []entry, report func(Progress)) *relayMeter {
	m := &relayMeter{now: Progress{Step: StepCopying}, report: report}
	for _, e := range list {
		m.before = append(m.before, m.now.Total)
		m.now.Total += e.Size
	}
	return m
}

func (m *relayMeter) begin(b *begin) { m.now.Done = max(m.now.Done, m.before[b.Index]+b.From) }

func (m *relayMeter) add(bytes int) {
	m.now.Done += int64(bytes)
	m.now.Sent += int64(bytes)
	m.report(m.now)
}
