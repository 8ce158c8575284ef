package envfile

import (
	"math/rand/v2"
	"strings"
	"testing"
)

func TestATokenIsALongRandomValueWithASecretsName(t *testing.T) {
	for pair, want := range map[string]bool{
		"HF_TOKEN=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":                 true,
		"HF_TOKEN=hf_abcdefghijklmnopqrstuvwxyz\n":                       true,
		"WANDB_API_KEY=0123456789abcdef":                                 true,
		"AWS_SECRET_ACCESS_KEY=wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY": true,
		"SECRET=/K7mDenG3bPxRf1CY/wJa8rXUtnFEM":                          true,
		"api_key=3f2b8c1e-9d4a-4e7b-a6c5-0d1e2f3a4b5c":                   true,
		"PGPASSWORD=x7$Kp2!mQ9#vL4&z":                                    true,
		"SSH_KEY=-----BEGIN KEY-----\nb3BlbnNzaC1rZXktdjEAAAAABG5vbmU\n": true,
		"API_KEY=qzkxjvwpmtrnbfhdlsgc":                                   true,

		"MODEL_KEY=Mixtral-8x22B-v0.1-4bit-w4a16":              false,
		"LAYER_KEY=layer4_conv2d_bn1relu_fp16x2":               false,
		"S3_KEY=3f2b8c1e-9d4a-4e7b-a6c5-0d1e2f3a4b5c/model.pt": false,
		"S3_KEY=hf://datasets/3f2b8c1e9d4a4e7b":                false,
		"SSH_KEY=/fs1/3f2b8c1e9d4a4e7b":                        false,
		"COMMIT=3f2b8c1e9d4a4e7ba6c50d1e2f3a4b5c":              false,
		"API_KEY=3f2b8c1e9d4a4e7":                              false,
		"LABEL_KEY=sentiment":                                  false,
		"POSTGRES_PASSWORD=postgres":                           false,
		"METRIC_KEY=eval/meanAveragePrecision":                 false,
		"METRIC_KEY=validation_accuracy_top5":                  false,
		"MODEL_KEY=Meta-Llama-3.1-8B-Instruct":                 false,
		"RUN_KEY=resnet50_imagenet21k_lr3e4_20270105T11300":    false,
		"EOS_TOKEN=<|reserved_special_token_250|>":             false,
		"EOS_TOKEN=<｜end▁of▁sentence｜>":                        false,
		"SSH_KEY=/tmp/tmp.X8s9dK2l1pQ7z/key":                   false,
		"SSH_KEY=/Users/ann/3f2b8c1e9d4a4e7b":                  false,
		"SSH_KEY=~/.ssh/3f2b8c1e9d4a4e7b":                      false,
		"SSH_KEY=../3f2b8c1e9d4a4e7b":                          false,
		`SSH_KEY=C:\keys\3f2b8c1e9d4a4e7b`:                     false,
		"SSH_KEY=/u/ann/3f2b8c1e9d4a4e7b":                      false,
		"S3_KEY=s3://bucket/3f2b8c1e9d4a4e7b/model.pt":         false,
		"S3_KEY=2024/3f2b8c1e9d4a4e7b.json":                    false,
		"S3_KEY=runs/3f2b8c1e9d4a4e7b/model.pt":                false,
	} {
		name, value, _ := strings.Cut(pair, "=")
		if got := IsToken(name, value); got != want {
			t.Errorf("%q: got %t, want %t", pair, got, want)
		}
	}
}

func TestGeneratedKeysAreTokens(t *testing.T) {
	const (
		hex     = "0123456789abcdef"
		letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
		base62  = letters + "0123456789"
		samples = 5000
	)
	random := rand.New(rand.NewPCG(1, 2))
	for _, format := range []struct {
		prefix, alphabet string
		length           int
		mostMissed       int // by chance, a key can look like words or a path
	}{
		{"hf_", letters, 34, 2}, {"ghp_", base62, 36, 0}, {"", hex, 32, 0}, {"sk-", base62 + "-_", 48, 0},
		{"", base62 + "+/", 40, samples / 200}, {"glpat-", base62 + "-_", 20, samples * 3 / 100},
	} {
		missed := 0
		for range samples {
			key := []byte(format.prefix)
			for range format.length {
				key = append(key, format.alphabet[random.IntN(len(format.alphabet))])
			}
			if !IsToken("API_KEY", string(key)) {
				missed++
			}
		}
		if missed > format.mostMissed {
			t.Errorf("%+v: missed %d of %d keys", format, missed, samples)
		}
	}
}
