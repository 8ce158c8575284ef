package textfmt

import (
	"bytes"
	"iter"
)

// Replaced returns the ranges of an output, in ascending order, that a terminal no longer shows
// because the program has redrawn them. Each range begins with a carriage return and ends before
// one. The output may be any part of a longer one, but must be of a single stream.
func Replaced(output []byte) iter.Seq2[int, int] {
	return func(yield func(from, to int) bool) {
		var last drawing
		from, lastAt := 0, 0 // the current range is [from, lastAt)
		for at := nextDrawing(output, 0); at < len(output); {
			end := nextDrawing(output, len(output)-len(bytes.TrimLeft(output[at:], "\r")))
			next := parseDrawing(output[at:end])
			if !next.replaces(last) {
				if from < lastAt && !yield(from, lastAt) {
					return
				}
				from = at
			}
			last, lastAt, at = next, at, end
		}
		if from < lastAt {
			yield(from, lastAt)
		}
	}
}

// nextDrawing returns the offset of the next carriage return that is not part of a line break, or
// the length of output.
func nextDrawing(output []byte, from int) int {
	for {
		i := bytes.IndexByte(output[from:], '\r')
		if i < 0 {
			return len(output)
		}
		rest := bytes.TrimLeft(output[from+i:], "\r")
		if !bytes.HasPrefix(rest, []byte("\n")) {
			return from + i
		}
		from = len(output) - len(rest)
	}
}

// drawing describes the output between two carriage returns: a state of one bar, or of several if
// it first erases the rows above.
type drawing struct {
	above   int  // rows that it erases above the cursor
	covers  bool // it overwrites or erases the row of the cursor
	inPlace bool // it changes only those rows, and ends in the row where it began
}

func parseDrawing(text []byte) (d drawing) {
	text, d.covers = bytes.CutPrefix(bytes.TrimLeft(text, "\r"), []byte("\x1b[2K"))
	for bytes.HasPrefix(text, []byte(EraseAbove)) {
		text, d.above = text[len(EraseAbove):], d.above+1
	}
	row, _, _ := bytes.Cut(text, []byte("\n"))
	d.covers = d.covers || coversRow(bytes.TrimRight(row, "\r"))
	d.inPlace = bytes.Count(text, []byte("\n")) == d.above && onlyColoursAndErases(text)
	return d
}

func (d drawing) replaces(earlier drawing) bool {
	return earlier.inPlace && d.covers && d.above >= earlier.above
}

// coversRow reports whether a state prints or erases something, so that it replaces the state before it.
func coversRow(state []byte) bool {
	if len(state) > 0 && state[0] >= ' ' && bytes.IndexByte(state, '\b') < 0 && bytes.IndexByte(state, 'G') < 0 {
		return true // the usual case, without the cost of printed
	}
	return bytes.IndexByte(state, 'K') >= 0 || printed(string(state)) != ""
}

// onlyColoursAndErases reports whether each control sequence sets a colour or erases in the current row.
func onlyColoursAndErases(text []byte) bool {
	for {
		_, rest, found := bytes.Cut(text, []byte("\x1b["))
		if !found {
			return true
		}
		text = bytes.TrimLeft(rest, "0123456789;")
		if len(text) == 0 || (text[0] != 'm' && text[0] != 'K') {
			return false
		}
	}
}
