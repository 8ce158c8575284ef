package mask

import (
	"slices"
	"testing"

	"rcd/internal/testing/seed"
)

func TestAValueIsMaskedWithColoursInside(t *testing.T) {
	for text, want := range map[string]string{
		"a sk-\x1b[1;36m1234\x1b[0m-AbCd b":    "a ***\x1b[1;36m****\x1b[0m***** b",
		"sk-1234-AbCd:\x1b[1mpw":               "*************\x1b[1m**",
		"sk\x1b(B\x1b[m\x1b[K-1234-AbCd":       "**\x1b(B\x1b[m\x1b[K**********",
		"\x1b]8;;http://h/sk-1234-AbCd\x1b\\s": "\x1b]8;;http://h/************\x1b\\s",
		"\x1b[sk-1234-AbCd":                    "\x1b[************",
		"sk-\x1b[1m12 sk-\x1b[1m1234\x1b[":     "sk-\x1b[1m12 sk-\x1b[1m1234\x1b[",
	} {
		for size := 1; size <= len(text); size++ {
			m := New([]string{"sk-1234-AbCd", "sk-1234-AbCd:pw"}).Styled()
			var got []byte
			for part := range slices.Chunk([]byte(text), size) {
				got = append(got, m.Next(part)...)
			}
			if got = append(got, m.End()...); string(got) != want || len(m.End()) > 0 {
				t.Errorf("in parts of %d: %q, want %q", size, got, want)
			}
		}
	}
}

func TestTheShortcutForPlainTextChangesNothing(t *testing.T) {
	random := seed.Rand(t, 0)
	words := []string{"sk-1234-AbCd", "sk-12", "34-AbCd", "\x1b[", "1m", "\x1b[0m", " ", "*", "*abc\x1b[1mdef"}
	for _, set := range []*Set{New(words[:1]), New(words)} {
		for range 5000 {
			var text, got, want []byte
			for range 8 {
				text = append(text, words[random.IntN(len(words))]...)
			}
			short, long := set.Styled(), set.Styled()
			for part := range slices.Chunk(slices.Clone(text), 1+random.IntN(20)) {
				want = append(want, long.raw.Next(long.add(slices.Clone(part)))...)
				got = append(got, short.Next(part)...)
			}
			if got, want = append(got, short.End()...), append(want, long.End()...); !slices.Equal(got, want) {
				t.Fatalf("%q becomes %q, want %q", text, got, want)
			}
		}
	}
}

func TestATypedLetterIsNotHeldBack(t *testing.T) {
	m := New([]string{"sk-1234-AbCd"}).Styled()
	m.Echoes()
	for _, step := range [][2]string{{"s", "s"}, {"k-", "k-"}, {"1234", ""}, {"-AbCd.", "*********."}} {
		if got := string(m.Next([]byte(step[0]))); got != step[1] {
			t.Errorf("%q returns %q, want %q", step[0], got, step[1])
		}
	}
}
