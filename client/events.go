package client

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"rcd/internal/clock"
)

const (
	// eventSilence is the time without data after which the client reconnects. The controller sends
	// four keep-alive comments in this time.
	eventSilence = 20 * time.Second

	// maxEvent is the maximum size of an event in bytes. An event with 10,000 devices is smaller
	// than 10 MB.
	maxEvent = 32 << 20

	// headerLastEventID is the standard header for resuming server-sent events.
	headerLastEventID = "Last-Event-ID"
)

// Event is one change of the cluster's state.
type Event struct {
	// ID identifies the event, so that a reader can resume after it.
	ID string `json:"id,omitempty"`
	// Reset means that events before this one may be missing, so the reader must read the current
	// state.
	Reset bool      `json:"reset,omitempty"`
	Kind  string    `json:"kind,omitempty"` // "jobs", "devices" or "reset"
	At    time.Time `json:"at,omitzero"`
	// Name is the name of the event, DeviceID its device, if any.
	Name     string `json:"event,omitempty"`
	DeviceID string `json:"device_id,omitempty"`
	// Payload is JSON; its type depends on Kind. It may be nil.
	Payload json.RawMessage `json:"payload,omitempty"`
}

// EventsOptions are the options of Events.
type EventsOptions struct {
	// LastEventID is the ID of the last event that was received; "" starts with the next new event.
	LastEventID string
	// Cluster includes the events of controllers and hosts.
	Cluster bool
}

// errEventTooLong is final, because other nodes would send the same event.
var errEventTooLong = fmt.Errorf("event larger than %d MiB; read the current state instead", maxEvent>>20)

// Events calls take with each event, in order, until ctx ends, take returns an error, or no
// controller has responded for LongRetryTimeout. It keeps retrying for as long as the controllers
// are overloaded. After a lost connection it continues after the last event. If events may be
// missing, take receives an event with Reset set.
//
// It returns the ID of the last event, for EventsOptions, and an error that is never nil: the error
// of take, an *APIError, an *OutageError or the error of the context.
func (c *Client) Events(ctx context.Context, o EventsOptions, take func(Event) error) (last string, err error) {
	path := "/v1/events"
	if o.Cluster {
		path += "?kinds=jobs,devices,cluster"
	}
	e := &eventReader{reconnector: reconnector{client: c, lostAt: time.Now()}, last: o.LastEventID, take: take}
	defer c.monitor.use()()
	idle := backoffMin
	for {
		body, err := connect(ctx, &e.reconnector, func(try context.Context, n *node, connected func()) (*response, error) {
			return withRefresh(try, c, func() (*response, error) {
				return c.open(try, ctx, n, &call{method: http.MethodGet, path: path, headers: e.resume}, connected)
			})
		})
		if err != nil {
			return e.last, err
		}
		stop := c.monitor.onSilent(e.at, body.limit.cancel)
		lost, final := e.read(body)
		stop()
		switch {
		case final != nil:
			return e.last, final
		case ctx.Err() != nil:
			return e.last, context.Cause(ctx)
		}
		if time.Since(e.linkedAt) >= establishedAfter {
			e.established() // there may be no events for a long time
		}
		idle = min(2*idle, backoffMax)
		if e.lostAt.IsZero() {
			idle = backoffMin
		}
		at := time.Now()
		if errors.As(lost, new(*timeoutError)) {
			at = at.Add(-eventSilence)
		}
		e.lost(lost, at)
		if err := clock.Sleep(ctx, jitter(idle)); err != nil {
			return e.last, err
		}
	}
}

// eventReader is the state of one call of Events. Its methods run in the goroutine of the caller.
type eventReader struct {
	reconnector
	last string // ID
	take func(Event) error
}

// resume adds the header for the next event to a request.
func (e *eventReader) resume(h http.Header) {
	if e.last != "" {
		h.Set(headerLastEventID, e.last)
	}
}

// read handles events until the connection is lost or a final error.
func (e *eventReader) read(body *response) (lost, final error) {
	defer body.Close()
	lines := bufio.NewScanner(body.Body)
	lines.Buffer(nil, maxEvent)
	var event Event
	data := ""
	for lines.Scan() {
		body.limit.timer.Reset(eventSilence)
		e.established()
		field, value, _ := strings.Cut(lines.Text(), ": ")
		switch field {
		case "id":
			event.ID = value
		case "event":
			event.Reset = value == "reset"
		case "data":
			data = value
		}
		if lines.Text() != "" {
			continue
		}
		if data != "" { // otherwise the message only contains the position
			if err := json.Unmarshal([]byte(data), &event); err != nil {
				return nil, fmt.Errorf("decode event %q: %w; the controllers may have a different version", event.ID, err)
			}
			if err := e.take(event); err != nil {
				return nil, err // the controllers would send the same event again
			}
		}
		e.last = cmp.Or(event.ID, e.last)
		event, data = Event{}, ""
	}
	if errors.Is(lines.Err(), bufio.ErrTooLong) {
		return nil, errEventTooLong
	}
	return body.limit.explain(cmp.Or(lines.Err(), io.ErrUnexpectedEOF)), nil
}
