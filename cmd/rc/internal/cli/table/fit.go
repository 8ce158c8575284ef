package table

import (
	"cmp"
	"slices"
	"strings"
)

const (
	// maxCommand is the length of a command in a table that is not wide, in characters, and maxDifference
	// that of the part that follows it in a file or a pipe if other commands begin in the same way.
	maxCommand    = 100
	maxDifference = 60
	// minHost is the width below which the host in the ID of a device is not shortened, in characters.
	minHost = 6
)

// isCommand reports whether a column contains commands.
func isCommand(heading string) bool { return strings.HasSuffix(heading, "COMMAND") }

// cellsOf returns the cells of a column, without its heading.
func cellsOf(rows [][]string, column int) []string {
	cells := make([]string, len(rows)-1)
	for i, row := range rows[1:] {
		cells[i] = row[column]
	}
	return cells
}

// fitCommands shortens the commands in the last column to a width, and keeps the parts in which they differ.
// Where different ones would still look alike, it returns more of them by their row, in cols characters.
func fitCommands(rows [][]string, width, cols int) (more map[int]string) {
	last := len(rows[0]) - 1
	whole := cellsOf(rows, last)
	c := newContrast(whole)
	short := make([]string, len(whole))
	for i, text := range whole {
		short[i] = c.command(text, width)
		rows[i+1][last] = short[i]
	}
	more = map[int]string{}
	for _, i := range alike(whole, short) {
		more[i+1] = c.command(whole[i], cols)
	}
	return more
}

// limitCommands shortens the commands in the last column of a table without a width. They keep their
// beginning, which scripts search.
func limitCommands(rows [][]string) {
	last := len(rows[0]) - 1
	if !slices.ContainsFunc(rows, func(row []string) bool { return len(row[last]) > maxCommand }) {
		return
	}
	whole := cellsOf(rows, last)
	for _, row := range rows {
		row[last] = cut(row[last], maxCommand)
	}
	same := alike(whole, cellsOf(rows, last))
	rests := make([]string, len(same))
	for n, i := range same {
		shown := len(strings.TrimSuffix(rows[i+1][last], "…"))
		rests[n] = whole[i][strings.LastIndex(whole[i][:shown], " ")+1:]
	}
	c := newContrast(rests)
	for n, i := range same {
		e := excerpt{text: rests[n], columns: maxDifference}
		for _, at := range slices.Backward(c[rests[n]]) {
			e.addDifference(at, " ")
			e.add(e.around(max(e.around(at, " ").from-1, 0), " "))
		}
		rows[i+1][last] += strings.TrimPrefix(e.String(), "…")
	}
}

// alike returns the indexes of the texts whose short form is also that of a different text.
func alike(whole, short []string) (indexes []int) {
	first, shared := map[string]string{}, map[string]bool{}
	for i, text := range short {
		if other, seen := first[text]; !seen {
			first[text] = whole[i]
		} else if other != whole[i] {
			shared[text] = true
		}
	}
	for i, text := range short {
		if shared[text] && text != whole[i] {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// fitHosts shortens the hosts in a column of hosts or devices, such as "gpu-n…17:gpu0-7".
func fitHosts(rows [][]string, column, width int) {
	hosts := cellsOf(rows, column)
	for i, cell := range hosts {
		hosts[i], _, _ = strings.Cut(cell, ":")
	}
	room := map[string]int{} // a host looks the same in all rows
	for i, host := range hosts {
		left := max(width-widthOf(rows[i+1][column][len(host):]), minHost)
		room[host] = min(cmp.Or(room[host], left), left)
	}
	c := newContrast(hosts)
	for i, host := range hosts {
		rows[i+1][column] = c.host(host, room[host]) + rows[i+1][column][len(host):]
	}
}
