package mirror

import (
	"errors"

	"rcd/internal/files/worktree"
)

// sentColumns is state.Sent with one slice per field, which gob handles several times faster than
// a map of structs.
type sentColumns struct {
	Name, Contents                     []string
	Size, Modified, Changed, NotBefore []int64
	Inode                              []uint64
	Ignored                            []bool
	First, SpanCount                   []int
	// Spans has two numbers for each span of each file.
	Spans []int
}

var errDamagedColumns = errors.New("its list of sent files is damaged")

func columnsOf(sent map[string]*sentFile) *sentColumns {
	n := len(sent)
	c := &sentColumns{
		Name: make([]string, n), Contents: make([]string, n),
		Size: make([]int64, n), Modified: make([]int64, n), Changed: make([]int64, n), NotBefore: make([]int64, n),
		Inode: make([]uint64, n), Ignored: make([]bool, n), First: make([]int, n), SpanCount: make([]int, n),
		Spans: make([]int, 0, 2*n),
	}
	i := 0
	for name, f := range sent {
		c.Name[i], c.Contents[i], c.Ignored[i] = name, f.Contents, f.Ignored
		c.Size[i], c.Modified[i], c.Changed[i], c.Inode[i] = f.Stamp.Size, f.Stamp.Modified, f.Stamp.Changed, f.Stamp.Inode
		c.First[i], c.NotBefore[i], c.SpanCount[i] = f.First, f.NotBefore, len(f.Spans)
		for _, span := range f.Spans {
			c.Spans = append(c.Spans, span[0], span[1])
		}
		i++
	}
	return c
}

// files is the inverse of columnsOf.
func (c *sentColumns) files() (map[string]*sentFile, error) {
	lengths := []int{
		len(c.Contents), len(c.Size), len(c.Modified), len(c.Changed), len(c.NotBefore),
		len(c.Inode), len(c.Ignored), len(c.First), len(c.SpanCount),
	}
	for _, length := range lengths {
		if length != len(c.Name) {
			return nil, errDamagedColumns
		}
	}
	sent, spans := make(map[string]*sentFile, len(c.Name)), c.Spans
	for i, name := range c.Name {
		f := &sentFile{
			Contents: c.Contents[i], Ignored: c.Ignored[i], First: c.First[i], NotBefore: c.NotBefore[i],
			Stamp: worktree.Stamp{Size: c.Size[i], Modified: c.Modified[i], Changed: c.Changed[i], Inode: c.Inode[i]},
		}
		for range c.SpanCount[i] {
			if len(spans) < 2 {
				return nil, errDamagedColumns
			}
			f.Spans, spans = append(f.Spans, [2]int(spans)), spans[2:]
		}
		sent[name] = f
	}
	return sent, nil
}
