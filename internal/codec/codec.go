package codec

import (
	"bytes"
	"fmt"

	"github.com/fxamacker/cbor/v2"
)

// Limits of one value. Together with the maximum size of a command (1 MiB), they limit the cost of
// a damaged or hostile entry. The deepest value of the project, an array submit with selectors, has
// 8 levels.
const (
	MaxNesting       = 16
	MaxArrayElements = 1 << 17
	MaxMapPairs      = 1 << 16
)

// RawMessage is one encoded value. Decoding into it copies the bytes and checks only that they are
// well-formed.
type RawMessage = cbor.RawMessage

// Borrowed is a RawMessage that is only decoded. It is no copy, but a part of the data given to Unmarshal.
type Borrowed []byte

// UnmarshalCBOR implements cbor.Unmarshaler.
func (b *Borrowed) UnmarshalCBOR(data []byte) error {
	*b = data
	return nil
}

var (
	encoder  = newEncoder()
	decoder  = newDecoder(cbor.ExtraDecErrorUnknownField)
	tolerant = newDecoder(cbor.ExtraDecErrorNone)
)

func newEncoder() cbor.UserBufferEncMode {
	opts := cbor.CoreDetEncOptions()
	// A nil and an empty slice or map are equal for all readers. If their encodings were different,
	// restoring a snapshot would change digests.
	opts.NilContainers = cbor.NilContainerAsEmpty
	opts.IndefLength = cbor.IndefLengthForbidden
	opts.TagsMd = cbor.TagsForbidden
	opts.NaNConvert = cbor.NaNConvertReject
	opts.InfConvert = cbor.InfConvertReject
	mode, err := opts.UserBufferEncMode()
	if err != nil {
		panic(fmt.Sprintf("codec: encoding options: %v", err))
	}
	return mode
}

func newDecoder(extra cbor.ExtraDecErrorCond) cbor.DecMode {
	const undefined = 23 // never written by this package; it would be decoded like null
	simple, err := cbor.NewSimpleValueRegistryFromDefaults(cbor.WithRejectedSimpleValue(undefined))
	if err != nil {
		panic(fmt.Sprintf("codec: simple values: %v", err))
	}
	mode, err := cbor.DecOptions{
		DupMapKey:         cbor.DupMapKeyEnforcedAPF,
		MaxNestedLevels:   MaxNesting,
		MaxArrayElements:  MaxArrayElements,
		MaxMapPairs:       MaxMapPairs,
		IndefLength:       cbor.IndefLengthForbidden,
		TagsMd:            cbor.TagsForbidden,
		ExtraReturnErrors: extra,
		UTF8:              cbor.UTF8RejectInvalid,
		// The default of the library also accepts keys with a different case.
		FieldNameMatching: cbor.FieldNameMatchingCaseSensitive,
		SimpleValues:      simple,
		NaN:               cbor.NaNDecodeForbidden,
		Inf:               cbor.InfDecodeForbidden,
	}.DecMode()
	if err != nil {
		panic(fmt.Sprintf("codec: decoding options: %v", err))
	}
	return mode
}

// Marshal encodes v in core deterministic CBOR: equal values have equal encodings, map keys are
// sorted, and a nil slice or map is encoded like an empty one. The caller owns the result. It
// returns an error for types without an encoding, for non-finite floats and for tagged values. It
// does not check the limits above.
func Marshal(v any) ([]byte, error) {
	return encoder.Marshal(v)
}

// MustMarshal is Marshal for types that can always be encoded. It panics otherwise.
func MustMarshal(v any) []byte {
	data, err := encoder.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("codec: failed to encode a value of type %T: %v", v, err))
	}
	return data
}

// MustMarshalTo is MustMarshal that appends to buf, for callers that encode many values.
func MustMarshalTo(buf *bytes.Buffer, v any) {
	if err := encoder.MarshalToBuffer(v, buf); err != nil {
		panic(fmt.Sprintf("codec: failed to encode a value of type %T: %v", v, err))
	}
}

// Unmarshal decodes exactly one value from data into v, a non-nil pointer, with the checks in the
// package comment. v must be new, because fields that are missing in data keep their values. After
// an error v may be partly written and must not be used. Only a Borrowed references data afterwards.
func Unmarshal(data []byte, v any) error {
	return decoder.Unmarshal(data, v)
}

// UnmarshalKnown is Unmarshal for data that another build may have written: it ignores fields that v
// does not have. The log must not be read like this, because replicas would differ.
func UnmarshalKnown(data []byte, v any) error {
	return tolerant.Unmarshal(data, v)
}
