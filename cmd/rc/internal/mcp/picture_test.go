package mcp

import (
	"bytes"
	"image"
	"image/gif"
	"image/jpeg"
	"image/png"
	"testing"
)

func TestOnlyPicturesThatAModelAcceptsAreAttached(t *testing.T) {
	var small, wide, photo, animation bytes.Buffer
	dot := image.NewGray(image.Rect(0, 0, 2, 2))
	for _, err := range []error{
		png.Encode(&small, dot), png.Encode(&wide, image.NewGray(image.Rect(0, 0, maxPictureSide+1, 1))),
		jpeg.Encode(&photo, dot, nil), gif.Encode(&animation, dot, nil),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	const refused = "refused"
	for data, want := range map[string]string{
		small.String(): "image/png", photo.String(): "image/jpeg", animation.String(): "image/gif", "RIFF0000WEBPVP8 ": "image/webp",
		wide.String(): refused, small.String()[:12]: refused, "<svg></svg>": "", "BM is a text": "", "": "",
	} {
		got := ""
		switch p, err := pictureOf([]byte(data)); {
		case err != nil:
			got = refused
		case p != nil:
			got = p.mediaType
		}
		if got != want {
			t.Errorf("%.20q: got %q, want %q", data, got, want)
		}
	}
}
