package array

import (
	"encoding/binary"
	"encoding/csv"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"rcd/internal/text/textfile"
)

// tableOf returns the columns of a table as "a=1|2 b=3|4", and its warnings.
func tableOf(text string) (columns, warnings string, err error) {
	var e Each
	err = e.AddTable("t.csv", strings.NewReader(text))
	var all []string
	for _, a := range e.Axes {
		all = append(all, a.Name+"="+strings.Join(a.Values, "|"))
	}
	return strings.Join(all, " "), strings.Join(e.Warnings, "\n"), err
}

// encodings returns a text in the encodings and with the line ends that spreadsheets offer.
func encodings(text string) map[string]string {
	forms := map[string]string{}
	for _, end := range []string{"\n", "\r\n", "\r"} {
		for _, mark := range []string{"", "\ufeff"} {
			saved, name := mark+strings.ReplaceAll(text, "\n", end), fmt.Sprintf(" %+q", mark+end)
			forms["UTF-8"+name] = saved
			for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
				wide, _ := binary.Append(nil, order, utf16.Encode([]rune("\ufeff"+saved)))
				forms["UTF-16 "+order.String()+name] = string(wide)
			}
		}
	}
	return forms
}

func TestATableHasTheSameRowsHoweverItWasSaved(t *testing.T) {
	const want = `model=größe|a, b; "c"|vit lr=0.001|0.5|-2 flag=--amp||x`
	// | stands for the separator.
	const plain = "model|lr|flag\ngröße|0.001|--amp\n\"a, b; \"\"c\"\"\"|0.5|\nvit|-2|x\n"
	lines := func(before, after string) string {
		return before + strings.ReplaceAll(strings.TrimSuffix(plain, "\n"), "\n", after+"\n"+before) + after + "\n"
	}
	for layout, text := range map[string]string{
		"plain":               plain,
		"no final newline":    strings.TrimSuffix(plain, "\n"),
		"all in quotes":       `"model"|"lr"|"flag"` + "\n" + `"größe"|"0.001"|"--amp"` + "\n" + `"a, b; ""c"""|"0.5"|""` + "\n" + `"vit"|"-2"|"x"` + "\n",
		"sep=":                "sep=|\n" + plain,
		"sep= in quotes":      "\"sep=|\"||\n" + plain,
		"empty last columns":  lines("", "||"),
		"empty first column":  "|||\n" + lines("|", ""),
		"empty middle column": strings.NewReplacer("model|", "model||", "ße|", "ße||", "|0.5", "||0.5", "vit|", "vit||").Replace(plain),
		"empty rows":          "\n \t\n||\n" + strings.Replace(plain, "vit", "\n||\n  \n\"\"|\"\"|\"\"\nvit", 1) + "||\n||\n\n",
		"spaces":              strings.NewReplacer("|", "| ", "model", " model\u00a0", "vit", "vit ").Replace(plain),
		"end of file":         plain + "\x1a",
	} {
		for _, separator := range []string{",", ";", "\t"} {
			for encoding, saved := range encodings(strings.ReplaceAll(text, "|", separator)) {
				if got, warnings, err := tableOf(saved); got != want || warnings != "" || err != nil {
					t.Errorf("%s with %q in %s: %s, warnings %q, error %v", layout, separator, encoding, got, warnings, err)
				}
			}
		}
	}
}

func TestCellsAreWhatTheirAuthorMeans(t *testing.T) {
	for _, c := range []struct{ text, want, warning string }{
		{"a,b\n0-9,@x\n", "a=0-9 b=@x", ""},
		{"a,b\n\" x \",\"1\n2\"\n\"#fff\",#000\n", "a= x |#fff b=1\n2|#000", ""},
		{"a\tb\nsay \"hi\"\t{\"k\": [1,2]}\n", `a=say "hi" b={"k": [1,2]}`, ""},
		{"a,\tb\n1,\t2\n", "a=1 b=2", ""},
		{"a;b\n1,2,3;x,y\n", "a=1,2,3 b=x,y", ""},
		{"sep=|\na|b\n1;2|x,y\n", "a=1;2 b=x,y", ""},
		{"batch-size,optim.lr,learning rate\n1,2,3\n", "batch_size=1 optim_lr=2 learning_rate=3", "{batch_size}, {optim_lr}, {learning_rate}"},
		{"--lr;train/steps;Warmup (%)\n1;2;3\n", "lr=1 train_steps=2 Warmup=3", "{lr}, {train_steps}, {Warmup}"},
		{"sep=;\nlearning rate\n1\n2\n", "learning_rate=1|2", "line 2: column names can contain"},
		{"batch-size,opt\nfull,adam\n32,sgd\n", "batch_size=full|32 opt=adam|sgd", "{batch_size}"},
		{"batch size\nauto\n2\n", "batch_size=auto|2", "{batch_size}"},
		{",a,b-c\n0,x,1\n7,y,2\n", "a=x|y b_c=1|2", "index; use the others as {a}, {b_c}"},
		{"\"\"\t\"a\"\n\"1\"\t\"x\"\n", "a=x", "index"},
		{"a,b\n1, \"\"\"" + strings.Repeat(",", 20000) + "\"\n", `a=1 b="` + strings.Repeat(",", 20000), ""},
		{"a\n1\n\n2\n", "a=1|2", ""},
		{"a;b;c\nx;0,001;12,5\ny;1,00E-04;-0,05\n", "a=x|y b=0.001|1.00E-04 c=12.5|-0.05", "line 2: c has decimal commas"},
		{"a\tb\n0,05\t\"64,64\"\n", "a=0.05 b=64,64", "line 2: a has decimal commas"},
		{"sep=;\na\n0,5\n1,5e-4\n", "a=0.5|1.5e-4", "line 3: a has decimal commas"},
		{"a;b\nx;\"0,2\"\ny;\"1,3\"\n", "a=x|y b=0,2|1,3", `line 2: "0,2" is passed with its comma`},
		{"a;b\n0.5;2.500\n", "a=0.5 b=2.500", ""},
		{"a,b\nConcat,4\nSum,4\n", "a=Concat|Sum b=4|4", `line 3: the row "Sum" will run`},
		{"a,b\nx,2\ny,3\nsum,9\n", "a=x|y|sum b=2|3|9", `line 4: the row "sum" will run`},
		{"i,a,b\n1,x,2\n2,Total,9\n", "i=1|2 a=x|Total b=2|9", `line 3: the row "Total" will run`},
		{"\"a\",\"b\"\n\"x\",2\n\"Sum\",9\n", "a=x|Sum b=2|9", `line 3: the row "Sum" will run`},
		{"a,b\n\"x\",2\n\"Total\",2\n", "a=x|Total b=2|2", "line 3: the row"},
		{"a,b,c\nmodel,rate,width\nx,1,2\n", "a=model|x b=rate|1 c=width|2", "line 2: the row has text"},
		{"a,b\n1.00E+10,1.5E+12\n", "a=1.00E+10 b=1.5E+12", ""},
		{"a,b\n'-a b',\"'--amp\"\n", "a='-a b' b='--amp", `"'--amp" is passed unchanged`},
		{"a\tb\n1\t2\t\n", "a=1 b=2", ""},
		{"a,b\nx,1\nbaseline,\n", "a=x|baseline b=1|", ""},
		{"a,b\n\"0,1\",3.10\n\"0,01\",3.11\n", "a=0.1|0.01 b=3.10|3.11", "line 2: a has decimal commas"},
		{"a,b\nx,\"0,1\"\n", "a=x b=0,1", `line 2: "0,1" is passed with its comma`},
		{"a,b\nx,\"1,000,000\"\n", "a=x b=1,000,000", "is formatted"},
		{"Run,Values\nmodel,lr\nx,1\n", "Run=model|x Values=lr|1", "line 2: the row has text"},
		{"a,b\nx,1\ny,2\nx,1\n", "a=x|y|x b=1|2|1", "line 4: the row repeats line 2"},
		{"a,b\n,\n-a,\n,-b\n", "a=-a| b=|-b", "line 2: a row with only empty cells"},
		{"a\n-a\n\"\"\n", "a=-a", "line 3: a row with only empty cells"},
	} {
		got, warnings, err := tableOf(c.text)
		if got != c.want || err != nil || (warnings == "") != (c.warning == "") || !strings.Contains(warnings, c.warning) {
			t.Errorf("%q: %q, warnings %q, error %v; want %q and %q", c.text, got, warnings, err, c.want, c.warning)
		}
	}
}

func TestAnAmbiguousTableIsRefusedWithItsLine(t *testing.T) {
	wide := "a"
	for i := range 32 {
		wide += fmt.Sprint(",a", i)
	}
	for text, want := range map[string]string{
		"Runs, March\na\tb\tc\n1\t2\t3\n":       "line 2: the row ends before",
		"Run,Values,\na,b,c\n1,2,3\n":           "line 2: column 3 has a value",
		"a,b\n1,2\n#3,4\n":                      "line 3: # can begin",
		"resnet,0.1\nvit,0.2\n":                 `line 1: "0.1" is not a valid column name`,
		"sep=;\n2nd rate;b\n1;2\n":              `line 2: "2nd rate"`,
		"My runs\nlr\n1\n2\n":                   `line 1: "My runs" is not a valid column name`,
		"My runs, by Ann\na,b\nx,2\n":           `line 1: "My runs" is not a valid column name`,
		"data/a.txt\ndata/b.txt\n":              `line 1: "data/a.txt" is not a valid column name`,
		"Prompts?\ncat, photo\ndog, painting\n": "line 1: ",
		"Prompts?\n\ncat, photo\ndog, sky\n":    "line 1: ",
		"My runs,\nmodel,opt\nvit,sgd\n":        "line 1: ",
		"a-b,a.b\n1,2\n":                        "line 1: two columns",
		"a-b,c\n1,2\na-b,c\n":                   "line 3: the row repeats the header",
		"sep=:\na:b\n1:2\n":                     "line 1: sep=",
		"a,A\n1,2\n":                            "line 1: two columns",
		",a,b\nvit,x,y\n":                       "line 2: column 1 has a value",
		"a,b\nx,0,5\n":                          "line 2: column 3 has a value",
		"a\n0,5\n":                              "line 2 has a value in column 2",
		"a,b,c\n\"1\n\",2,3\n1,3\n":             `line 4: the row ends before the column "c"`,
		"a,b\n1;2\n":                            "line 2: the row ends",
		"a,b\n1,\"x\n2,y\n":                     "line 2: column 2 has mismatched quotes",
		"a,b\n1,\"x\n2,\"y\"\n":                 "line 2: column 2 has mismatched quotes",
		"a,b\n\"x\" y,\"z\"\n":                  "line 2: column 1 has mismatched quotes",
		"a,b\n1,2\na,b\n3,4\n":                  "line 3: the row repeats the header",
		"a;gpus\nx;0,2\ny;1,3\n":                "line 2: 0,2 can be a list or a number; write 0.2",
		"lr;gpus\n0,01;0,1\n0,02;2,3\n":         "line 2: 0,1 can be",
		"lr\tsteps\n0,05\t1,000\n":              "line 2: 1,000 can be",
		"a;steps\nx;500\ny;2.500\n":             "line 3: 2.500 could contain",
		"a;decay\nx;0,1e-4\n":                   "line 2: 0,1e-4 can be",
		"sep=;\na\n0,5\n":                       "line 3: 0,5 can be",
		"a;b\nx;1.234,5\n":                      `line 2: "1.234,5" is formatted`,
		"a;b\nx;1\u00a0234\n":                   "is formatted",
		"a,b\nx,−1\n":                           "is formatted",
		"a,b\nx,(1.5)\n":                        "is formatted",
		"a,b\nx,０．５\n":                          "is formatted",
		"a,b\nx,1.23457E+11\n":                  "is formatted",
		"a,b\nx,'--amp\n":                       `line 2: "'--amp" has characters that protect`,
		"a,b\nx,=\"007\"\n":                     "has characters that protect",
		"model,,\nresnet,adam,x\nvit,sgd,y\n":   `line 1: "model" is the only column name`,
		"layer types\nconv,relu\nfc,gelu\n":     `line 1: "layer types" is the only column name`,
		",opt\nresnet,adam\nvit,sgd\n":          `line 1: "opt" is the only column name`,
		"0.1\nfull\n32\n":                       `line 1: "0.1" is not a valid column name`,
		"My runs\nresnet,0.1\nvit,0.2\n":        `line 1: "My runs" is the only column name`,
		"My runs\na;b\nx;1\ny;0,5\n":            "line 4: 0,5 can be",
		"a,b\n1,#DIV/0!\n":                      "line 2: #DIV/0!",
		"a;b\nx;1\ny;64,64\n":                   "line 3: 64,64 can be a list or a number",
		"a;b\n0,001;1\n1;12.000\n":              "line 3: 12.000 could contain",
		"lr;layers\n0,001;64,64\n":              "line 2: 64,64 can be",
		"a\tgpus\nx\t0,1\ny\t2,3\n":             "line 2: 0,1 can be",
		"a,lr,flag\nx,1,-f\ny,0,5,\n":           "line 3: the row has 4 cells",
		"a,layers,flag\nx,[64,64],\n":           "line 2: the row has 4 cells",
		"a;b\n0.5;0,5\n":                        "line 2: 0,5 can be",
		"a;b\n0.5;0,1\n":                        "line 2: 0,1 can be",
		"a;b\nx;0,1\ny;0,1,2\n":                 "line 2: 0,1 can be",
		"a,b\n1,gr\xf6\xdfe\n":                  "line 2: the byte 0xF6",
		"a,b\n,\n":                              "line 1: the table has only a header row",
		"\n,,\n":                                "empty",
		"PK\x03\x04\x14\x00":                    "save it as CSV",
		wide + "\n":                             "line 1: the table has more than 32 columns",
		"a\n" + strings.Repeat("1\n", 10001):    "line 10002: the table has more than 10000 rows",
	} {
		if got, _, err := tableOf(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.50q: %.50s, error %v, want %s", text, got, err, want)
		}
	}
}

func TestATitleAboveAnUnmistakableHeaderIsSkipped(t *testing.T) {
	for _, title := range []string{
		"Runs\n", "My runs||\n||\n", "\nRuns\n\n", "# exported\n", "|Runs|\n", "Sweep 3, by Ann\n", "\"Runs; all, 5\"\"\"||\n", "Runs\nDate:|2026-01-05\n\n", "sep=|\nRuns\n",
	} {
		for _, separator := range []string{",", ";", "\t"} {
			text := strings.ReplaceAll(title+"a|b|c\nx|1|2\ny|5|\n", "|", separator)
			if got, warnings, err := tableOf(text); got != "a=x|y b=1|5 c=2|" || !strings.Contains(warnings, "skipped as a title") || err != nil {
				t.Errorf("%q: %s, warnings %q, error %v", text, got, warnings, err)
			}
		}
	}
	for text, want := range map[string]string{
		"My runs\n\nlr\n0.1\n0.2\n":      "lr=0.1|0.2",
		"Runs\nlr;n\n0,001;1\n0,5;2\n":   "lr=0.001|0.5 n=1|2",
		"sep=|\nRuns\na|b\nx,y|1\nz|2\n": "a=x,y|z b=1|2",
	} {
		if got, _, err := tableOf(text); got != want || err != nil {
			t.Errorf("%q: %s, error %v; want %s", text, got, err, want)
		}
	}
}

func TestARowThatIsNotAJobIsRefusedUnlessItsFirstCellIsQuoted(t *testing.T) {
	// > marks the row.
	for _, marked := range []string{
		"a,b\nx,1\n>Total,5\n",
		"a,b\nx,y\n>total:,\n",
		"a,b,c\nx,y,1\n>,TOTAL,1\n",
		"a,b\nx,1\n>Subtotal,1\ny,2\n",
		"a,b\nx,2\ny,3\n>Sum,5\n",
		"a,b\nx,2\ny,3\n>Sum,5\nMean,2.5\n",
		"a,b\nx,2\ny,3\n>mean,2.5\n",
		"a,b\nx,10\ny,21\n>Average,16\n",
		"a,b\nx,2\ny,3\n>,5\n",
		"a,b\n1,2\n2,3\n>合計,5\n",
		"a;b\nx;0,01\ny;0,02\n>Average;0,015\n",
		"a,b\nx,10\ny,20\nz,40\n>Mittelwert,23.33\n",
		"a,b\n0.1,32\n0.01,64\n>0.11,96\n",
		"a,b\n1e-3,7\n3e-4,7\n1e-5,7\n>4.367e-4,7\n",
		"adapter,epochs\nnone,1\nlora,2\n>Sum,3\n",
		"adapter,epochs\nnone,1\nlora,2\n>Average,1.5\n",
		"m,lr\na,0.1\nb,0.01\nc,0.001\n>Average,0.04\n",
		"m,e\na,2\nb,3\nc,5\n>Average,3\n",
		"m,e\n,2\nb,3\n>Sum,5\n",
		"id,m,e\n1,a,2\n2,b,3\n>3,Total,5\n",
		"m,e\na,2\nb,3\n>total,5\nmean,2.5\n",
		"m,e\na,2\nb,3\n>Gesamtergebnis,5\n",
		"m,e\na,2\nb,3\n>合计,5\n",
		"m,e\na,2\nb,3\n>Mittelwert,2.5\n",
		"a,b\n>,ms\nx,1\n",
		"a,b\n>-,[1/s]\nx,1\n",
		"a,b\nx,1\n>(name),GB\n",
		"batch size,time\n>samples,s\n32,1\n",
		"a\n>(s)\n1\n",
		"a,b\n>,-\nx,1\n",
		"a\n1\n2\n>Ann's runs\n",
		"a,b\nx,1\n,\n>All on A100,\n",
		"a,b\nx,p\ny,q\n>Source: Ann,\n",
	} {
		before, after, _ := strings.Cut(marked, ">")
		want := fmt.Sprintf("line %d: the row", 1+strings.Count(before, "\n"))
		if got, _, err := tableOf(before + after); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "quotes") {
			t.Errorf("%q: %s, error %v; want %s", marked, got, err, want)
		}
		end := strings.IndexAny(after, ",;\n")
		quoted := before + `"` + after[:end] + `"` + after[end:]
		if got, warnings, err := tableOf(quoted); err != nil || !strings.Contains(got, after[:end]) || strings.Contains(warnings, want) {
			t.Errorf("%q: %s, warnings %q, error %v", quoted, got, warnings, err)
		}
	}
	if _, warnings, err := tableOf("\"a\",\"b\"\n\"x\",1\n\"Total\",1\n"); err != nil || !strings.Contains(warnings, "line 3") {
		t.Errorf("a total in a file that quotes all text: warnings %q, error %v", warnings, err)
	}
}

func TestOrdinaryRowsRunEvenIfTheyHappenToAddUp(t *testing.T) {
	for _, text := range []string{
		"reduction,epochs\nsum,4\n",
		"reduction,epochs\nmean,4\nsum,4\n",
		"reduction,epochs\nmean,2\nnone,2\nsum,4\n",
		"reduction,epochs\nsum,3\nmax,5\nmean,4\n",
		"pooling,epochs\ncls,4\nlast,4\nmean,4\n",
		"Pooling,epochs\nMax,3\nCLS,5\nAverage,4\n",
		"loss,weight\ntotal,1\nce,2\n",
		"layers\n2\n4\n6\n12\n24\n",
		"k\n1\n3\n8\n12\n",
		"k\n1\n5\n10\n20\n9\n",
		"layers,seed\n2,7\n4,7\n6,7\n12,7\n24,7\n",
		"layers,width\n2,128\n4,256\n6,384\n12,768\n24,1536\n",
		"reduction,epochs\nMean,2\nNone,2\nsum,4\n",
		"reduction,epochs\nl1,2\nl2,2\nsum,4\n",
		"op,epochs\nbatchmean,2\nNone,2\nsum,4\n",
		"op,epochs\navg,2\nNone,2\nsum,4\n",
		"reduction,epochs\nbatchmean,2\navg,2\nsum,4\n",
		"seed,loss\n1,ce\n2,kl\n3,total\n",
		"prompt,neg\ncat,blur\ndog,blur\na red car,\n",
		"precision,rank\nbf16,dense\n16,8\n32,4\n",
		"seed\n1\n2\n3\n",
		"seed\n0\n1\n2\n3\n",
		"seed\n41\n43\n42\n",
		"name,seed,epochs,width\na,1,10,256\nb,2,20,512\nc,3,30,768\n",
		"lr,batch\n0.1,8\n0.1,8\n0.1,16\n0.1,32\n",
		"lr,seed\n0.1,1\n0.01,2\n0.11,4\n",
		"dropout\n0.1\n0.2\n0.3\n",
		"lr\n0.1\n0.001\n0.05\n",
		"flag,seed\n--amp,1\n--ema,2\n,3\n",
		"batch,seed\n32,1\n64,2\nauto,3\n",
		"layers,heads\nall,auto\n2,4\n",
		"size,seed\ns,1\nm,2\n",
		"precision\nbf16\n16\n32\n",
		"name,flags\namp,--amp\nno amp,\n",
		"prompt,seed\na red cat,\na dog,1\na blue fish,\n",
		"prompt\ncat\ndog\na red fish\n",
	} {
		var e Each
		if err := e.AddTable("t.csv", strings.NewReader(text)); err != nil || e.Size() != strings.Count(text, "\n")-1 {
			t.Errorf("%q: %d jobs, error %v", text, e.Size(), err)
		}
	}
}

func TestTablesCombineWithEachOtherAndWithLists(t *testing.T) {
	table := func(text string) string { return strings.TrimPrefix(fileFlag(t, text), "x=") }
	first := table("a,b\n1,-x\n2,\n")
	e := parsed(t, first, table("c,d\n3,4\n5,6\n"), "s=0", table("one\n7\n"))
	if got := fmt.Sprint(e.Plan(strings.Fields("{a} {b} {c} {d} {s} {one}"), 0, 0).Commands); got != "[[1 -x 3 4 0 7] [1 -x 5 6 0 7] [2 3 4 0 7] [2 5 6 0 7]]" {
		t.Errorf("commands %s", got)
	}
	for want, flags := range map[string][]string{"twice": {first, "a=1"}, "already has": {"a=1", first}, "RC_EACH_A": {first, "A=1"}, "10002": {first, "s=0-5000"}} {
		if _, err := ParseEach(flags, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: error %v, want %q", flags, err, want)
		}
	}
	e = parsed(t, table("resnet,adam\nvit,sgd\n"))
	e.CheckBraces([]string{"{model}", "{opt}"})
	if len(e.Warnings) != 1 || !strings.Contains(e.Warnings[0], "line 1 of") {
		t.Errorf("a table without a header: %q", e.Warnings)
	}
	e = parsed(t, table("Model,LR,tag\na,1,x\n"), "Seed=0")
	command := []string{"{model}", "{lr}-{LR}", "${TAG}", "{seed}"}
	e.SpellColumns(command)
	if got := fmt.Sprint(e.Plan(command, 0, 0).Commands); got != "[[a {lr}-1 ${TAG} {seed}]]" {
		t.Errorf("with other capitals: %s", got)
	}
}

func TestAHeadingInBracesGetsTheNameOfItsColumn(t *testing.T) {
	e := parsed(t, strings.TrimPrefix(fileFlag(t, "batch-size,optim.lr,learning rate\n1,2,3\n"), "x="))
	e.Warnings = nil
	e.CheckBraces([]string{"{batch-size}", "lr={optim.lr}", "{learning_rate}"})
	if len(e.Warnings) != 2 || !strings.Contains(e.Warnings[0], "{batch_size}") || !strings.Contains(e.Warnings[1], "{optim_lr}") {
		t.Errorf("%q, want the names of two columns", e.Warnings)
	}
}

func TestAHugeFileIsRefusedWithLittleMemory(t *testing.T) {
	const size = 2 << 20
	for _, c := range []struct{ flag, start, repeated, want string }{
		{"@-", "", ",", "line 1: the row has more"},
		{"@-", "a\tb\n\n5\"", "\t", "line 3: the row has more"},
		{"@-", "a,b\n", "\"\n\",", "line 2: the row has more"},
		{"@-", "a,b\n", "\n", "only a header row"},
		{"@-", "a\n", "1", "line 2: the values exceed"},
		{"x=@-", "", "a,", "the values exceed"},
	} {
		file := strings.NewReader(c.start + strings.Repeat(c.repeated, size/len(c.repeated)))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := ParseEach([]string{c.flag}, file)
		runtime.ReadMemStats(&after)
		if used := after.TotalAlloc - before.TotalAlloc; err == nil || !strings.Contains(err.Error(), c.want) || used > 25*size {
			t.Errorf("%+q: error %v after allocating %d MiB", c, err, used>>20)
		}
	}
}

// FuzzSheet: any text is a table or has an error with its line, and any cell that encoding/csv writes is read back.
func FuzzSheet(f *testing.F) {
	for _, text := range []string{"a,b\n1,\"x\"\"\n\"\n", "sep=;\n\na;b;\n0,5; \"\"", "a\tb\n\t\"", "a, ", "\n\n,\"\n", "My runs,\n\na,b\n-,s\nx,1\n", ",a\n0,1e999\n1,\n2,2\n", "a,b\nx,1\ny,2.5\nSum,3.5"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, data string) {
		text, err := fileText(strings.NewReader(data))
		if err != nil {
			return
		}
		s, err := readSheet(text)
		if _, hasLine := errors.AsType[*textfile.Error](err); err != nil && !hasLine && (s == nil || s.names != nil) {
			t.Fatalf("the error has no line: %v", err)
		}
		if err == nil && slices.ContainsFunc(s.rows, func(r row) bool { return len(r.cells) != len(s.names) }) {
			t.Fatalf("rows %v for the names %q", s.rows, s.names)
		}
		if err == nil { // a cell is part of the text, apart from a converted comma and doubled quotes
			plain := strings.NewReplacer(",", ".", `"`, "")
			whole := plain.Replace(text)
			for _, r := range s.rows {
				if r.line <= s.header || slices.ContainsFunc(r.cells, func(c cell) bool { return !strings.Contains(whole, plain.Replace(c.text)) }) {
					t.Fatalf("the row %+v is not below the header in %q", r, text)
				}
			}
		}
		value := "<" + text + ">"
		for _, separator := range separators {
			var saved strings.Builder
			w := csv.NewWriter(&saved)
			w.Comma = separator
			if err := w.WriteAll([][]string{{"a", "b"}, {value, ""}}); err != nil {
				t.Fatal(err)
			}
			if s, err := readSheet(saved.String()); err != nil || s.column(0)[0] != value {
				t.Fatalf("%q is read as %+v, %v", saved.String(), s, err)
			}
		}
	})
}
