package command

// GroupSet creates a group or changes it. A part whose Set field is false stays as it is.
type GroupSet struct {
	Name       string   `cbor:"1,keyasint"`
	SetMembers bool     `cbor:"2,keyasint"`
	Members    []string `cbor:"3,keyasint"` // names of tokens, in any order
	SetHosts   bool     `cbor:"4,keyasint"`
	Hosts      []string `cbor:"5,keyasint"` // in any order
	SetGuests  bool     `cbor:"6,keyasint"`
	NoGuests   bool     `cbor:"7,keyasint"`

	Add      []string `cbor:"997,keyasint,omitempty"` // members, after Members
	Remove   []string `cbor:"998,keyasint,omitempty"`
	SetClaim bool     `cbor:"999,keyasint,omitempty"`
	Issuer   string   `cbor:"993,keyasint,omitempty"` // "": the only one
	Claim    string   `cbor:"994,keyasint,omitempty"`
}

// GroupRemove deletes a group. Its hosts become common.
type GroupRemove struct {
	Name string `cbor:"1,keyasint"`
}
