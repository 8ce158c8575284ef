package api

import (
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func TestAJobShowsTheOptionsAndTheDigestOfItsImage(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		c.allowBundles() // raises the feature level
		n.submit(strings.Replace(submitTrue, "{", `{"image":"app","entrypoint":"python","pull":"always",`, 1))
		c.must(&command.JobStart{JobRef: c.ref(1), Host: "box", Instance: "agent-1", UsedImage: &model.UsedImage{Digest: "sha256:aa"}})
		for _, step := range [][4]string{
			{"GET", "/v1/jobs/j-1", "", `"image":"app","entrypoint":"python","pull":"always","image_digest":"sha256:aa"`},
			{"POST", "/v1/jobs/j-1/again", `{"entrypoint":""}`, `"image":"app","entrypoint":"","pull":"always"`},
			{"GET", "/v1/jobs/j-2", "", `"entrypoint":""`},
			{"POST", "/v1/jobs/j-1/again", `{"pull":"newer"}`, "always, missing or never"},
			{"POST", "/v1/jobs/j-1/again", `{"image":""}`, `"id":"j-3"`},
		} {
			body := strings.Replace(step[2], "{", `{"submitter":"`+c.job(1).Submitter+`",`, 1)
			if _, raw := n.do(step[0], step[1], clientToken, body); !strings.Contains(raw, step[3]) {
				t.Errorf("%q: %s", step, raw)
			}
		}
		if again := c.job(3); again.HasImageOptions() {
			t.Errorf("without an image: %+v", again.JobSpec)
		}
	})
}
