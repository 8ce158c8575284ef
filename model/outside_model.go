package model

import (
	"path"
	"strings"
	"unicode/utf8"
)

// maxOutsideModel limits the total length of an OutsideModel's fields, in bytes.
const maxOutsideModel = 2048

// OutsideModel is a directory or file beside a mirrored project, such as ../ckpt, to which a job has
// written a model. It is not among the job's results, so only jobs on the same host can read it.
type OutsideModel struct {
	Path string `cbor:"1,keyasint" json:"path"` // absolute, as the job and its submitter see it
	Host string `cbor:"2,keyasint" json:"host"`
	Dir  string `cbor:"3,keyasint" json:"dir"` // the same place on the host
}

// Valid reports whether m can be stored. m may be nil.
func (m *OutsideModel) Valid() bool {
	if m == nil {
		return false
	}
	all := m.Path + " " + m.Host + " " + m.Dir
	isText := len(all) <= maxOutsideModel && utf8.ValidString(all) && !strings.ContainsFunc(all, func(r rune) bool { return r < ' ' })
	return isText && path.IsAbs(m.Path) && path.IsAbs(m.Dir)
}
