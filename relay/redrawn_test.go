package relay

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"rcd/internal/text/textfmt"
	"rcd/wire"
)

var errStalled = errors.New("the source has stalled")

// recordList is a source that fails after its records.
type recordList []Record

func (l *recordList) Next(context.Context) (Record, error) {
	if len(*l) == 0 {
		return nil, errStalled
	}
	record := (*l)[0]
	*l = (*l)[1:]
	return record, nil
}

// print appends text in records of at most size bytes, whose time is their offset plus 1.
func (l *recordList) print(stream wire.Stream, text string, size int) {
	for ; text != ""; text = text[min(size, len(text)):] {
		at := l.length()
		*l = append(*l, Data{Offset: at, Stream: stream, Bytes: []byte(text[:min(size, len(text))]), Times: []wire.Stamp{{Offset: at, MS: at + 1}}})
	}
}

func (l *recordList) length() (n int64) {
	if len(*l) > 0 {
		_, n = (*l)[len(*l)-1].span()
	}
	return n
}

// compacted returns what rc logs --compact shows of a source up to its first error, and the bytes of data.
func compacted(t *testing.T, source Source) (shown string, sent int) {
	t.Helper()
	var out strings.Builder
	compactor := &textfmt.Compactor{W: &out}
	stdout, stderr := textfmt.SeparateStreams(compactor, compactor)
	sinks := map[wire.Stream]*Text{wire.StreamStdout: {W: stdout}, wire.StreamStderr: {W: stderr}}
	for next := int64(0); ; {
		record, err := source.Next(t.Context())
		if err != nil {
			break
		}
		from, to := record.span()
		if from != next || to <= from {
			t.Fatalf("a record from %d to %d after offset %d", from, to, next)
		}
		next = to
		if data, isData := record.(Data); isData {
			sent += len(data.Bytes)
			if len(data.Times) == 0 || data.Times[0].Offset > from || len(data.Times) > maxTimes {
				t.Fatalf("the data at %d has the times %v", from, data.Times)
			}
			if err := sinks[data.Stream].Take(t.Context(), data); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := compactor.Finish(); err != nil {
		t.Fatal(err)
	}
	return out.String(), sent
}

var redraws = map[string]string{
	"tqdm":          "\r 50%%|#####     | %d/100000 [00:01<00:01, 9.1it/s]",
	"return after":  "step %d\r",
	"return around": "\rstep %d\r",
	"colours":       "\r\x1b[1m%d/100000\x1b[0m \x1b[32m━━━━\x1b[0m",
	"rich":          "\r\x1b[2K" + textfmt.EraseAbove + "outer ━━ 1%%\ninner ━━ %d",
	"rich on a pty": "\r\x1b[2K" + textfmt.EraseAbove + "outer ━━ 1%%\r\ninner ━━ %d",
}

func states(format string, n int) string {
	var text strings.Builder
	for i := range n {
		fmt.Fprintf(&text, format, i)
	}
	return text.String()
}

func TestALongProgressBarShrinksToAFewStates(t *testing.T) {
	for name, format := range redraws {
		for _, size := range []int{37, 100_000} {
			var all recordList
			all.print(wire.StreamStderr, "first\nouter\ninner"+states(format, 50_000), size)
			again := all
			got, sent := compacted(t, SkipRedrawn(&again, all.length()))
			if want, _ := compacted(t, &all); got != want || sent > minSkipped {
				t.Errorf("%s in records of %d bytes: %d bytes show %q, want %q", name, size, sent, got, want)
			}
		}
	}
}

func TestSkippingRedrawnStatesHidesNothingElse(t *testing.T) {
	formats := []string{
		"line %d\n", "line %d\r\n", "\rdone %d\n", "\r%d\r\x1b[0m", "\r%d\r     \r", "\n\rnested %d\x1b[A", "\rup %d\x1b[A",
		"\r\x1b[2K" + textfmt.EraseAbove + "message %d\nouter\ninner", "\r\x1b[2K" + textfmt.EraseAbove + "one %d",
		redraws["tqdm"], redraws["return after"], redraws["return around"], redraws["colours"], redraws["rich"], redraws["rich on a pty"],
	}
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		var all recordList
		for range 8 {
			stream := []wire.Stream{wire.StreamStdout, wire.StreamStderr}[random.IntN(2)]
			all.print(stream, states(formats[random.IntN(len(formats))], 1<<random.IntN(9)), 1+random.IntN(300))
		}
		again := all
		got, _ := compacted(t, SkipRedrawn(&again, all.length()))
		if want, _ := compacted(t, &all); got != want {
			t.Fatalf("seed %d shows %q, want %q", seed, got, want)
		}
	}
}
