package textfmt

import (
	"strings"
	"testing"
)

func TestOnlyProgressBarsAreTrimmed(t *testing.T) {
	const tqdm = "\r  0%|   | 0/9 [00:00<?, ?it/s]\r100%|###| 9/9 [00:01<00:00, 9.1it/s, [1]]"
	for output, want := range map[string]string{
		"":                                      "",
		"acc 91%\n\n":                           "acc 91%",
		"a\r\nacc 3/4\r\n":                      "acc 3/4",
		"acc\n" + tqdm + "\n":                   "acc",
		"acc\n" + tqdm + "\n\n" + tqdm:          "acc",
		tqdm + "\nacc\n":                        "acc",
		tqdm + "\n":                             "",
		"acc\n10%\r20%\r":                       "acc",
		"acc\n\rstep 9\rstep 10\n":              "acc",
		"acc\n" + tqdm + "\r    \r":             "acc",
		"acc\n\n" + tqdm + "\x1b[A\n":           "acc",
		"old\n" + tqdm + "\r    \racc 91%\n":    "acc 91%",
		"old\n10%\r20%\rdone\n":                 "done",
		"old\n\r9it [00:01, 9it/s]acc 0.9\n":    "9it [00:01, 9it/s]acc 0.9",
		"acc\n\r9%\r    \r\r3it [00:01, 9it/s]": "acc",
	} {
		if got, _ := LastLine(TrimBars(output)); got != want {
			t.Errorf("%q: %q, want %q", output, got, want)
		}
	}
}

func TestABarWithAScoreIsNotTrimmed(t *testing.T) {
	const plain = "\r  0%|   | 0/9\r100%|###| 9/9 [00:01<00:00, 9.1it/s]\n"
	for state, counts := range map[string]bool{
		"100%|###| 9/9 [00:01<00:00, 9.1it/s, acc=0.93]":     true,
		"val/top1 = 93%: 100%|###| 9/9 [00:01<00:00, 9it/s]": true,
		"Training ━━━━ 100% loss=  -1.5":                     true,
		"9/9 [=========] F(x)=nan":                           true,
		"9/9 [=========] - 1s":                               false,
		"model.bin 50%[====>    ] 1.2MB/s":                   false,
		"model.bin[=    ] 10%":                               false,
		"Downloading ====== 100%":                            false,
	} {
		want := "earlier"
		if counts {
			want = state
		}
		for _, after := range []string{"", "\n", "\n" + plain} {
			if got, _ := LastLine(TrimBars("earlier\n\r0%\r" + state + after)); got != want {
				t.Errorf("%q: %q, want %q", state+after, got, want)
			}
		}
	}
	if got, _ := LastLine(TrimBars("acc 0.9\n\r50% loss=1\r          \r")); got != "acc 0.9" {
		t.Errorf("after an erased bar: %q", got)
	}
}

func TestACompactorKeepsTheLastStateOfEachLine(t *testing.T) {
	long := strings.Repeat("x", 2*maxState)
	for output, want := range map[string]string{
		"a\n\nb":                     "a\n\nb",
		"a\r\nb\r\n":                 "a\r\nb\r\n",
		"\r 10%\r 20%\r100%\ndone\n": "100%\ndone\n",
		"10%\r20%\r":                 "20%\r",
		"\r10%\r   \rtext\n\r20%":    "text\n20%",
		"done\r\x1b[0m\n":            "done\x1b[0m\n",
		"10%\r\x1b[K\n":              "\x1b[K\n",
		"\r1\rin\x1b[A\r2\rout\n":    "in\x1b[A\rout\n",
		"x\na1\nb1\r\x1b[2K" + EraseAbove + "y\na2\nb2\r\x1b[2K" + EraseAbove + "a3\nb3\n": "x\n\x1b[2Ky\n\x1b[2Ka3\nb3\n",
		long + "\n": long + "\n",
	} {
		for _, size := range []int{1, 3, len(output)} {
			var got strings.Builder
			c := &Compactor{W: &got}
			for at := 0; at < len(output); at += size {
				if _, err := c.Write([]byte(output[at:min(at+size, len(output))])); err != nil {
					t.Fatal(err)
				}
			}
			if err := c.Finish(); err != nil || got.String() != want {
				t.Errorf("%.40q in parts of %d: %.40q, %v, want %.40q", output, size, got.String(), err, want)
			}
		}
	}
}
