package main

import (
	"bufio"
	"bytes"
	"io"
	"slices"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/cmd/rc/internal/cli/term"
)

// watching is the flag --watch.
type watching struct {
	Watch bool `short:"w" help:"Refresh the output after each change, until Ctrl-C."`
}

// watchPause is the interval between reads from controllers that do not support
// waiting for a change.
const watchPause = 2 * time.Second

// readFunc reads a list after a change as described by since. It returns a function
// that prints the list, and the index for the next read; 0 if the response has none.
type readFunc func(since client.Since) (show func(io.Writer) error, index uint64, err error)

// show prints a list once, or with --watch after each change. On a terminal, a new
// list replaces the last one. Elsewhere they are separated by a blank line, except
// in formats for programs.
func (v watching) show(a *app, output string, read readFunc) error {
	if v.Watch && a.stale {
		return errStaleFollow("--watch")
	}
	var since client.Since
	var last []byte
	for {
		show, index, err := read(since)
		if err != nil {
			if v.Watch && a.interrupted() {
				return a.stoppedWatching()
			}
			return err
		}
		p := *table.PageOf(a.stdout)
		if !v.Watch {
			out := bufio.NewWriter(a.stdout)
			p.Writer = out
			if err := show(&p); err != nil {
				return err
			}
			return out.Flush()
		}
		var now bytes.Buffer
		p.Writer = &now
		if err := show(&p); err != nil {
			return err
		}
		if last == nil || !bytes.Equal(last, now.Bytes()) {
			text := now.Bytes()
			switch {
			case table.IsData(output) || output == table.FormatName:
			case term.OnTerminal(a.stdout):
				text = term.Redrawn(now.String(), term.OutputHeight(), last == nil)
			case last != nil:
				text = slices.Concat([]byte("\n"), text)
			}
			if _, err := a.stdout.Write(text); err != nil {
				return err
			}
		}
		last = now.Bytes()
		if since.Index = index; !a.pauseUnless(index != 0) {
			return a.stoppedWatching()
		}
	}
}

// printPages prints the items of all pages of a list, and with follow those of later pages until rc is
// interrupted. next returns a page, and whether there are more now.
func printPages[T any](a *app, l table.Listing[T], output string, follow bool, next func() ([]T, bool, error)) error {
	if follow && output == table.FormatJSON {
		output = table.FormatJSONL // a stream has no end at which an array could be closed
	}
	var items []T
	for headed := false; ; {
		page, more, err := next()
		if err != nil {
			if follow && a.interrupted() {
				return a.stoppedWatching()
			}
			return err
		}
		items = append(items, page...)
		switch {
		case more:
			continue
		case !follow:
			return l.Print(a.stdout, output, items, nil)
		case len(items) > 0:
			var text bytes.Buffer
			p := *table.PageOf(a.stdout)
			p.Writer = &text
			if err := l.Print(&p, output, items, nil); err != nil {
				return err
			}
			if headed && !table.IsData(output) && output != table.FormatName {
				_, _ = text.ReadBytes('\n')
			}
			if _, err := a.stdout.Write(text.Bytes()); err != nil {
				return err
			}
			items, headed = nil, true
		}
		if !a.pauseUnless(false) {
			return a.stoppedWatching()
		}
	}
}

// pauseUnless waits before the next read, unless the controllers wait for a change. It
// returns false if rc was interrupted.
func (a *app) pauseUnless(waits bool) bool {
	if waits {
		return true
	}
	select {
	case <-time.After(watchPause):
		return true
	case <-a.ctx.Done():
		return false
	}
}
