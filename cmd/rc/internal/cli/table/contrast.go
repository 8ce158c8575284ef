package table

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"
)

// contrast shortens the cells of a column so that they keep the parts in which they differ. For each text,
// it contains the offsets of the bytes at which other texts depart from it, in ascending order.
type contrast map[string][]int

// maxForks is how many differences of a text are considered: those from the texts that are most like it.
const maxForks = 8

func newContrast(texts []string) contrast {
	c := contrast{}
	for _, text := range texts {
		c[text] = nil
	}
	c.fork(slices.Sorted(maps.Keys(c)), nil)
	return c
}

// fork stores the offsets of sorted texts that share those in before.
func (c contrast) fork(texts []string, before []int) {
	if len(texts) < 2 {
		for _, text := range texts {
			c[text] = before
		}
		return
	}
	first, last, at := texts[0], texts[len(texts)-1], 0
	for at < len(first) && first[at] == last[at] {
		at++
	}
	before = slices.Concat(before[max(len(before)+1-maxForks, 0):], []int{at})
	for len(texts) > 0 {
		n := 1
		for at < len(texts[0]) && n < len(texts) && texts[n][at] == texts[0][at] {
			n++
		}
		if at == len(first) && strings.HasPrefix(texts[0][at:], " ") { // they have more words than the first
			c.fork(texts[:n], append(slices.Clone(before[:len(before)-1]), at+1))
		} else {
			c.fork(texts[:n], before)
		}
		texts = texts[n:]
	}
}

// The characters between the parts of a word of a command, and between those of the name of a host.
const (
	inWords = " /=,_:'"
	inHosts = "-._"
)

// script matches the name of a script in a command.
var script = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`[^ /']+\.(py|sh|jl|R)\b`) })

// command returns a command in at most this many columns, such as "train.py…--seed 3".
func (c contrast) command(text string, columns int) string {
	e := excerpt{text: text, columns: columns}
	program := e.around(0, " ")
	isFlag := func(word span) bool { return strings.HasPrefix(text[word.from:], "-") }
	// Without the program, the parts that differ have more room. A path to it can be such a part.
	forks := slices.DeleteFunc(slices.Clone(c[text]), func(at int) bool { return at <= e.around(0, " /").to })
	needed := forks
	if n := len(forks); n > 0 && isFlag(e.around(forks[n-1], " ")) {
		needed = []int{e.around(forks[n-1], " ").to + 1} // its value
	}
	if e.beginningShows(needed, " ") {
		return cut(text, columns)
	}
	slices.Reverse(forks)
	for _, at := range forks {
		e.addDifference(at, inWords)
	}
	if strings.HasSuffix(text[:program.to], ":") { // the name of the job
		e.add(program)
	}
	for _, at := range forks {
		e.add(e.around(at, " /='"))
	}
	for _, at := range forks {
		word := e.around(at, " ")
		before, after := e.around(max(word.from-1, 0), " "), e.around(word.to+1, " ")
		switch {
		case !e.add(word):
		case isFlag(word) && !isFlag(after):
			e.add(after)
		case isFlag(before) && !isFlag(word):
			e.add(before)
		}
	}
	if at := script().FindStringIndex(text); at != nil {
		e.add(span{at[0], at[1]})
	}
	for to := program.to; e.add(span{0, to}) && to < len(text); {
		to = e.around(to+1, " ").to
	}
	for len(e.spans) > 0 { // what is left of the room shows what precedes the last difference
		last := e.spans[len(e.spans)-1]
		if last.from == 0 || isFlag(last) || !e.add(span{e.around(last.from-1, " /").from, last.from}) {
			break
		}
	}
	return e.String()
}

// hostNumber matches the name of a host up to the last digit before its domain.
var hostNumber = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[^.]*[0-9]`) })

// host returns the name of a host in at most this many columns, such as "gpu-n…17". It keeps the number of
// the host, which also distinguishes it from hosts that are not in the table.
func (c contrast) host(name string, columns int) string {
	e := excerpt{text: name, columns: columns}
	forks := slices.DeleteFunc(slices.Clone(c[name]), func(at int) bool { return at == 0 })
	slices.Reverse(forks)
	if at := hostNumber().FindStringIndex(name); at != nil {
		forks = append(forks, at[1]-1)
	}
	if e.beginningShows(forks, inHosts) {
		return cut(name, columns)
	}
	for _, at := range forks {
		e.addDifference(at, inHosts)
	}
	for at, r := range name {
		if !e.add(span{0, at + utf8.RuneLen(r)}) {
			break
		}
	}
	return e.String()
}

// span is a part of a text, in bytes.
type span struct{ from, to int }

// excerpt is some parts of a text, with … for each gap, in a limited number of columns.
type excerpt struct {
	text    string
	columns int
	spans   []span // in order, with a gap between them
}

// around returns the part between separators that contains an offset, or that ends there.
func (e *excerpt) around(at int, separators string) span {
	at = min(at, len(e.text))
	s := span{strings.LastIndexAny(e.text[:at], separators) + 1, len(e.text)}
	if n := strings.IndexAny(e.text[at:], separators); n >= 0 {
		s.to = at + n
	}
	return s
}

// beginningShows reports whether the text keeps the parts at all these offsets if only its end is cut.
func (e *excerpt) beginningShows(offsets []int, separators string) bool {
	return widthOf(e.text) <= e.columns || len(offsets) == 0 || widthOf(e.text[:e.around(slices.Max(offsets), separators).to]) < e.columns
}

// addDifference adds the part at an offset. If that is the first part and too long, it adds the
// characters around the offset.
func (e *excerpt) addDifference(at int, separators string) {
	part := e.around(at, separators)
	added := part.from < part.to && e.add(part)
	if added || len(e.spans) > 0 {
		return
	}
	for at > 0 && (at == len(e.text) || !utf8.RuneStart(e.text[at])) {
		at--
	}
	for s, grown := (span{at, at}), true; grown; {
		_, after := utf8.DecodeRuneInString(e.text[s.to:])
		_, before := utf8.DecodeLastRuneInString(e.text[:s.from])
		if grown = after > 0 && e.add(span{s.from, s.to + after}); grown {
			s.to += after
		}
		if before > 0 && e.add(span{s.from - before, s.to}) {
			s.from, grown = s.from-before, true
		}
	}
}

// add adds a part if it fits, and reports whether it does.
func (e *excerpt) add(s span) bool {
	if s.from == s.to {
		return true
	}
	all := append(slices.Clone(e.spans), s)
	slices.SortFunc(all, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	more := excerpt{e.text, e.columns, all[:1]}
	for _, next := range all[1:] {
		if last := &more.spans[len(more.spans)-1]; next.from <= last.to+1 { // … is no shorter than one character
			last.to = max(last.to, next.to)
		} else {
			more.spans = append(more.spans, next)
		}
	}
	if widthOf(more.String()) > e.columns {
		return false
	}
	*e = more
	return true
}

func (e *excerpt) String() string {
	var b strings.Builder
	end := 0
	for _, s := range e.spans {
		if s.from > end {
			b.WriteString("…")
		}
		b.WriteString(e.text[s.from:s.to])
		end = s.to
	}
	if end < len(e.text) {
		b.WriteString("…")
	}
	return b.String()
}
