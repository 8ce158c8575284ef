package envfile

import "testing"

func TestOnlyAURLWithAWrittenPasswordIsFound(t *testing.T) {
	for text, want := range map[string]PasswordURL{
		"--storage=postgresql+psycopg2://ann:pw@db:5432/x?a=b": {"postgresql+psycopg2://ann:", "pw", "@db:5432/x"},
		"redis://:1234@cache":                               {"redis://:", "1234", "@cache"},
		"mysql://ann@corp.com:p@s#s@db/study_{seed}":        {"mysql://ann@corp.com:", "p@s#s", "@db/study_"},
		"mysql://ann:a/b+c=@db":                             {"mysql://ann:", "a/b+c=", "@db"},
		"mysql://{user}:pa$word@$HOST":                      {"mysql://{user}:", "pa$word", "@"},
		`{"ui":"http://box:80","db":"amqp://a:b@c"}`:        {"amqp://a:", "b", "@c"},
		"$(curl https://a:b@c)":                             {"https://a:", "b", "@c"},
		"jdbc:postgresql://db/x?user=ann&password=pw&ssl=1": {"postgresql://db/x?user=ann&password=", "pw", ""},
		"git+https://ghp_4f1c9a7e5b2d8c3a@hub/a@v1":         {"git+https://", "ghp_4f1c9a7e5b2d8c3a", "@hub/a"},
		"https://4f1c9a7e5b2d8c3a:x-oauth-basic@hub":        {"https://", "4f1c9a7e5b2d8c3a", ":x-oauth-basic@hub"},

		"https://$TOKEN:x-oauth-basic@hub":   {},
		"https://machine-learning-team@hub":  {},
		"abfss://4f1c9a7e5b2d8c3a@lake/data": {},

		"postgresql://ann@db:5432/x":                    {},
		"postgresql://ann:@db/x":                        {},
		"postgresql://ann:$PW@db/x":                     {},
		`postgresql://ann:"${PW}"@db/x?mail=a@b`:        {},
		"postgresql://ann:{pw}@db/x":                    {},
		"postgresql://ann:$(cat pw)@db/x":               {},
		"postgresql://${oc.env:U}:${oc.env:P}@db/x":     {},
		`"postgresql://ann:%s@db/x" % pw`:               {},
		`"postgresql://ann:"+pw+"@db/x"`:                {},
		"postgresql://db/x?password=$PW":                {},
		"git+https://ann:$TOKEN@example.com/a/b@v1":     {},
		"git+ssh://git@example.com:22/a/b@v1":           {},
		"git+ssh://git@example.com:team/repo.git@v1":    {},
		"http://box:8080/@ann http://$HOST:$PORT/a@b":   {},
		"http://[::1]:80/a@b hf://datasets/a@main":      {},
		"docker://ubuntu:24.04@sha256:4f1c":             {},
		"tcp://box:29500 --mail ann@example.com":        {},
		"sqlite:///runs/12:30@a.db file://C:/Users/a@b": {},
	} {
		var got PasswordURL
		urls := PasswordURLs(text)
		if len(urls) > 0 {
			got = urls[0]
		}
		if got != want || len(urls) > 1 {
			t.Errorf("%s: got %q, want %q", text, urls, want)
		}
	}
}
