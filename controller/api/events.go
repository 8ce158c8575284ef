package api

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"rcd/controller/api/auth"
	"rcd/controller/api/eventlog"
	"rcd/fsm"
	"rcd/model"
	"rcd/wire"
)

const (
	// eventsAlive is the interval of comments on a stream without events. Each follows a read that
	// the leader has confirmed, so that no reader stays connected to a controller that has lost the
	// cluster.
	eventsAlive = 5 * time.Second

	// eventsAtOnce is the maximum number of events in one write. eventsPause is the minimum time
	// between two writes, so that the events of a busy cluster are sent in batches.
	eventsAtOnce = 256
	eventsPause  = 10 * time.Millisecond

	pathEvents = "/v1/events"

	// longestEventID limits the ID that a reader sends, in bytes.
	longestEventID = 64
)

// reader is the state of one reader of events.
type reader struct {
	topics     map[string]bool
	at         eventlog.ID
	generation uint64
	reset      *wire.EventReset // the next message, if set
}

// streamEvents responds with the event log as server-sent events, from the last event that the
// reader received or from now on.
func (s *server) streamEvents(w http.ResponseWriter, r *http.Request, _ auth.Identity) error {
	topics, err := parseTopics(r)
	if err != nil {
		return err
	}
	if err := checkLastID(r); err != nil {
		return err
	}
	// All events that the reader received are committed, so a state that the leader confirms now
	// includes them.
	v, err := s.viewFor(r, false)
	if err != nil {
		return err
	}
	if err := admit(r.Context(), 0); err != nil {
		return err
	}
	at := startAt(r, v)
	at.topics = topics
	w.Header().Set("Content-Type", "text/event-stream")
	unbuffered(w)
	w.WriteHeader(http.StatusOK)
	return s.writeEvents(r.Context(), newLogWriter(w), at)
}

// parseTopics reads the topics that the reader requests.
func parseTopics(r *http.Request) (map[string]bool, error) {
	want := map[string]bool{}
	for _, name := range strings.Split(r.URL.Query().Get("kinds"), ",") {
		switch name = strings.ToLower(strings.TrimSpace(name)); name {
		case wire.EventJobs, wire.EventDevices, wire.EventCluster:
			want[name] = true
		case "":
		default:
			return nil, badRequest("kinds: %q is unknown; use some of cluster, devices, jobs", name)
		}
	}
	if len(want) == 0 {
		want = map[string]bool{wire.EventJobs: true, wire.EventDevices: true}
	}
	return want, nil
}

// lastID returns the last event ID of the reader, from the header that browsers send or from the
// query.
func lastID(r *http.Request) string {
	if id := r.Header.Get("Last-Event-ID"); id != "" {
		return id
	}
	return r.URL.Query().Get("last_event_id")
}

func checkLastID(r *http.Request) error {
	id := lastID(r)
	if _, _, ok := eventlog.ParseID(id, 0); id != "" && (!ok || len(id) > longestEventID) {
		return badRequest("invalid Last-Event-ID; use the ID of an event or the Rc-Index of a response, or omit it to start now")
	}
	return nil
}

func startAt(r *http.Request, v *view) reader {
	generation := v.Generation()
	now := reader{at: eventlog.After(v.Index()), generation: generation}
	text := lastID(r)
	if text == "" {
		return now
	}
	id, of, _ := eventlog.ParseID(text, generation)
	switch {
	case of != generation:
		now.reset = &wire.EventReset{From: text, Reason: "the cluster was restored from a backup, so earlier events are invalid"}
	case id.Index > v.Index():
		now.reset = &wire.EventReset{From: text, Reason: "the cluster has no such event yet, so the ID belongs to another history"}
	default:
		now.at = id
	}
	return now
}

// writeEvents writes events until ctx ends, the reader stops reading, or this controller loses
// contact with the cluster. The reader then reconnects to any controller with the last ID.
func (s *server) writeEvents(ctx context.Context, out *logWriter, at reader) error {
	tick := time.NewTicker(eventsAlive)
	defer tick.Stop()
	alive := true // send the initial position at once
	for {
		if takeSlot(ctx) != nil {
			return nil // ctx has ended; overload never rejects a request that has already had a slot
		}
		raw, news, err := at.next(s.backend.Events(), alive)
		releaseSlot(ctx, len(raw))
		if err != nil {
			return err
		}
		alive = false
		if len(raw) > 0 {
			if _, err := out.Write(raw); err != nil {
				return nil // the reader reconnects
			}
			releaseSlot(ctx, 0)
			if !pauseFor(ctx, eventsPause, nil) {
				return nil
			}
		}
		select {
		case <-news:
		case <-tick.C:
			if !s.connected(ctx) {
				_, _ = out.Write([]byte(": this controller has lost contact with the cluster; reconnect to another one with the last ID\n\n"))
				return nil
			}
			alive = true
		case <-ctx.Done():
			return nil
		}
	}
}

// connected reports whether the leader confirms the state of this controller. If so, the log
// contains all events committed before the call.
func (s *server) connected(ctx context.Context) bool {
	if s.backend.Halted() != "" {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, requestDeadline)
	defer cancel()
	for {
		if _, err := s.viewOnce(ctx, ReadOptions{}); err == nil {
			return true
		}
		if !pause(ctx) {
			return false
		}
	}
}

// next returns the next data for the reader, advances its position, and returns a channel that is
// closed when there are further events. With alive, the data is never empty: a comment contains the
// position, so that a reader of a quiet stream does not fall behind the start of the log.
func (at *reader) next(log *eventlog.Log, alive bool) ([]byte, <-chan struct{}, error) {
	var out bytes.Buffer
	p := eventlog.Read(log, at.at, eventsAtOnce)
	if at.reset == nil && (!p.Complete || p.Generation != at.generation) {
		at.reset = &wire.EventReset{
			From:   at.at.Text(at.generation),
			Reason: "this controller no longer has all events since then",
		}
		at.at, at.generation = eventlog.End(log)
	}
	if at.reset != nil {
		raw, err := json.Marshal(at.reset)
		if err != nil {
			return nil, nil, fmt.Errorf("encode reset: %w", err)
		}
		at.reset = nil
		err = writeEvent(&out, wire.Event{
			Kind: wire.EventResets, At: time.Now().UTC(), Payload: raw, ID: at.at.Text(at.generation), Event: "reset",
		})
		return out.Bytes(), eventlog.Closed, err
	}
	for _, r := range p.Records {
		if !at.topics[r.Topic()] {
			continue
		}
		event, err := r.WireEvent(p.Generation)
		if err == nil {
			err = writeEvent(&out, event)
		}
		if err != nil {
			return nil, nil, err
		}
	}
	at.at = p.Next
	if alive && out.Len() == 0 {
		fmt.Fprintf(&out, ": alive\nid: %s\n\n", at.at.Text(at.generation))
	}
	return out.Bytes(), p.Changed, nil
}

// writeEvent writes a message. Events have no type, as readers of the ancestor expect. Only a reset
// has one.
func writeEvent(out *bytes.Buffer, event wire.Event) error {
	raw, err := json.Marshal(event)
	if err != nil {
		return fmt.Errorf("encode event %s: %w", event.ID, err)
	}
	if event.Kind == wire.EventResets {
		out.WriteString("event: reset\n")
	}
	fmt.Fprintf(out, "id: %s\ndata: %s\n\n", event.ID, raw)
	return nil
}

// eventDevice returns a device as events show it.
func eventDevice(table *fsm.View, device *model.Device) wire.DeviceView {
	v := &view{View: table, now: time.UnixMilli(table.NowMS())}
	shown := v.deviceView(device, anyViewer)
	if agent := table.Agent(device.Host); agent != nil && !agent.Silent {
		// Rows do not contain every heartbeat, and controllers have received different ones. A
		// host that is not marked as silent was in contact.
		shown.Device.LastHeartbeatAt, shown.HeartbeatAgeSeconds = wireTime(table.NowMS()), 0
		shown.LastContactUnknown = false
	}
	return shown
}
