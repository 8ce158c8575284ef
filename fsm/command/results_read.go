package command

// LevelResultsRead is the first feature level at which the log records reads of results that need
// no copy job.
const LevelResultsRead = 11

// ResultsRead records that an owner lists or downloads results. It exists only for the audit log.
type ResultsRead struct {
	Jobs   []uint64 `cbor:"1,keyasint,omitempty"` // outside of arrays; the first rank stands for all
	Arrays []uint64 `cbor:"2,keyasint,omitempty"` // for any of their members
	By     string   `cbor:"3,keyasint"`
}
