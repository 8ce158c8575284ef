package mask

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"rcd/internal/testing/seed"
)

// naive masks a whole text by trying each value at each offset. It also returns the number of bytes that no
// continuation of the text can change.
func naive(values []string, text string) (masked []byte, decided int) {
	masked, decided = []byte(text), len(text)
	for _, value := range values {
		for at := 0; at < len(text) && len(value) >= MinBytes; at++ {
			if strings.HasPrefix(text[at:], value) {
				copy(masked[at:], bytes.Repeat([]byte("*"), len(value)))
			} else if strings.HasPrefix(value, text[at:]) {
				decided = min(decided, at)
			}
		}
	}
	return masked, len(text) - len(bytes.TrimLeft(masked[decided:], "*"))
}

// compare streams a text in parts of some sizes. After each part, exactly the decided bytes must have arrived.
func compare(t *testing.T, values []string, text string, sizes []byte) {
	t.Helper()
	set := exact(values)
	want, _ := naive(values, text)
	if got := set.Text(text); got != string(want) {
		t.Fatalf("values %q in %q: %q, want %q", values, text, got, want)
	}
	stream, got, at := set.Stream(), []byte(nil), 0
	for _, size := range append(slices.Clone(sizes), 0) {
		end := min(at+int(size), len(text))
		got, at = append(got, stream.Next([]byte(text[at:end]))...), end
		if _, decided := naive(values, text[:at]); len(got) != decided {
			t.Fatalf("values %q: %d bytes of %q have arrived, want %d", values, len(got), text[:at], decided)
		}
	}
	got = append(got, stream.Next([]byte(text[at:]))...)
	if got = append(got, stream.End()...); !bytes.Equal(got, want) {
		t.Fatalf("values %q in %q, in parts of %v: %q, want %q", values, text, sizes, got, want)
	}
}

func TestEachByteOfAValueBecomesAnAsterisk(t *testing.T) {
	for _, c := range []struct {
		values     []string
		text, want string
	}{
		{[]string{"hf_secret"}, "a hf_secret b hf_secrethf_secret hf_secre", "a ********* b ****************** hf_secre"},
		{[]string{"abcdefgh", "efghijkl"}, "-abcdefghijkl-", "-************-"},
		{[]string{"password", "db://ann:password@host"}, "db://ann:password@host db://ann:password", "********************** db://ann:********"},
		{[]string{"abababab"}, "aababababab", "a**********"},
		{[]string{"one\ntwo\nthree"}, "one\ntwo\none\ntwo\nthree\n", "one\ntwo\n*************\n"},
		{[]string{"schlüssel"}, "<schlüssel>", "<**********>"},
		{[]string{"1234567", ""}, "1234567", "1234567"},
	} {
		if got := New(c.values).Text(c.text); got != c.want {
			t.Errorf("values %q in %q: %q, want %q", c.values, c.text, got, c.want)
		}
		compare(t, c.values, c.text, bytes.Repeat([]byte{1}, len(c.text)))
	}
}

func TestAValueIsMaskedWithOtherWhiteSpace(t *testing.T) {
	for _, c := range []struct{ value, text, want string }{
		{"hf_secret\n", "Bearer hf_secret x\nhf_secret\n", "Bearer ********* x\n*********\n"},
		{"hf_secret\r\n", `+ KEY=$'hf_secret\r\n'`, `+ KEY=$'*********\r\n'`},
		{"\t hf_secret\u00a0", "<hf_secret>", "<*********>"},
		{"one  two\nsix\n", "<one two six>", "<***********>"},
		{"one\r\ntwo\r\nsix\r\n", "one\r two\r six\r\n", "*************\r\n"},
		{"{\r\n  the-first\r\n  and-second\r\n}", "0: {\n0: the-first\n0: and-second\n", "0: {\n0: *********\n0: **********\n"},
		{"1234567\n", "1234567 1234567\n", "1234567 ********"},
	} {
		if got := New([]string{c.value}).Text(c.text); got != c.want {
			t.Errorf("%q in %q: %q, want %q", c.value, c.text, got, c.want)
		}
	}
}

// Few letters, and texts that consist of parts of the values, give many overlaps and near matches.
func TestAStreamIsMaskedLikeTheWholeTextAndWaitsOnlyIfItMust(t *testing.T) {
	random := seed.Rand(t, 0)
	for range 3000 {
		letters := "ab*\nc"[:1+random.IntN(5)]
		values := make([]string, 1+random.IntN(3))
		shortest := []int{MinBytes - 1, maxStride}[random.IntN(2)]
		for i := range values {
			for range shortest + random.IntN(12) {
				values[i] += string(letters[random.IntN(len(letters))])
			}
		}
		text, sizes := "", make([]byte, 12)
		for i := range sizes {
			value := values[random.IntN(len(values))]
			cut := random.IntN(len(value))
			text += []string{value, value[:cut], value[cut:], "x"}[random.IntN(4)]
			sizes[i] = byte(random.IntN(2 * shortest))
		}
		compare(t, values, text, sizes)
	}
}

func FuzzStream(f *testing.F) {
	f.Add("abcdefga", "efgabcde", "xabcdefgabcdefgabcd", []byte{3, 0, 6, 1})
	f.Add("aaaaaaaa", "aaaaaaaaaaab", "aaaaaaaaaaaaaaabaaa", []byte{9, 1, 1})
	f.Add(strings.Repeat("line\n", 9), "", strings.Repeat("line\n", 11), []byte{40, 7})
	f.Fuzz(func(t *testing.T, first, second, text string, sizes []byte) {
		compare(t, []string{first, second}, text, sizes[:min(len(sizes), 32)])
	})
}

func TestSecretsAreRecognizedByTheEndOfTheirNames(t *testing.T) {
	got := LikelySecrets([]string{
		"HF_TOKEN=1", "WANDB_API_KEY=2=2", "SECRET=3", "PGPASSWORD=4", "api_key=5",
		"TOKENIZERS_PARALLELISM=false", "KEYS=no", "NAME=A_TOKEN", "RC_JOB_TOKEN=no",
	})
	if want := []string{"1", "2=2", "3", "4", "5"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
