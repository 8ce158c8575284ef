package bundle

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"reflect"
	"strings"
	"testing"
)

func TestTheFormatIsFrozen(t *testing.T) {
	entries := []Entry{
		{Path: []byte("d"), Type: Dir, Mode: 0o755},
		{Path: []byte("d/f"), Type: File, Mode: 0o644, Size: 2, Modified: 7},
		{Path: []byte("l"), Type: Link, Target: []byte("d")},
	}
	list := EncodeList(entries)
	if got, want := hex.EncodeToString(list), "83a30141640202031901eda50143642f660201031901a404020507a301416c0203064164"; got != want {
		t.Errorf("the list is %s, want %s", got, want)
	}
	m := Manifest{Version: version, Lists: []Ref{{Sum: SumOf(list), Size: int64(len(list))}}, Data: []Ref{{Sum: SumOf([]byte("hi")), Size: 2}}}
	if got, want := SumOf(m.Encode()).String(), "7cfdad78ca25c59197015be36850bbead37f29cd9c2491a74c61ba8e0c7fb2be"; got != want {
		t.Errorf("the ID is %s, want %s", got, want)
	}
	if got, err := DecodeManifest(m.Encode()); err != nil || !reflect.DeepEqual(got, m) {
		t.Errorf("decoded %+v, %v", got, err)
	}
	if got, err := DecodeList(list); err != nil || !reflect.DeepEqual(got, entries) {
		t.Errorf("decoded %+v, %v", got, err)
	}
}

func TestTheLargestManifestIsAnObject(t *testing.T) {
	m := Manifest{Data: make([]Ref, MaxObjects)}
	for i := range m.Data {
		m.Data[i] = Ref{Sum: SumOf(binary.AppendUvarint(nil, uint64(i))), Size: MaxObject}
	}
	if _, err := DecodeManifest(m.Encode()); err != nil || len(m.Encode()) > MaxObject {
		t.Errorf("%d bytes: %v", len(m.Encode()), err)
	}
}

func TestObjectsThatNoClientCreatesAreInvalid(t *testing.T) {
	for name, data := range map[string][]Ref{
		"empty": {{}}, "too large": {{Size: MaxObject + 1}}, "two sizes": {{Size: 1}, {Size: 2}},
	} {
		if _, err := DecodeManifest(Manifest{Data: data}.Encode()); !errors.Is(err, ErrInvalid) {
			t.Errorf("%s: %v", name, err)
		}
	}
	invalid := []Entry{
		{Path: []byte("f"), Type: File, Mode: 0o4755}, {Path: []byte("f"), Type: File, Size: -1},
		{Path: []byte("d"), Type: Dir, Size: 1}, {Path: []byte("l"), Type: Link}, {Path: []byte("x")},
	}
	for _, path := range []string{"", ".", "/etc", "../x", "a/../b", "a//b", "a/", "a\x00", strings.Repeat("a", MaxPath+1)} {
		invalid = append(invalid, Entry{Path: []byte(path), Type: File})
	}
	for _, e := range invalid {
		if _, err := DecodeList(EncodeList([]Entry{e})); !errors.Is(err, ErrInvalid) {
			t.Errorf("%+v: %v", e, err)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(Manifest{Data: []Ref{{Size: 1}}}.Encode())
	f.Add(EncodeList([]Entry{{Path: []byte("a/b"), Type: Dir}}))
	f.Fuzz(func(t *testing.T, object []byte) {
		if m, err := DecodeManifest(object); err == nil && m.Bytes() < 0 {
			t.Errorf("%d bytes", m.Bytes())
		}
		entries, _ := DecodeList(object) // none after an error
		for _, e := range entries {
			if strings.Contains("/"+string(e.Path)+"/", "/../") || e.Path[0] == '/' {
				t.Errorf("%q leaves the tree", e.Path)
			}
		}
	})
}
