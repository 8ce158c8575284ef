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

func TestALargePictureIsScaledDown(t *testing.T) {
	for size, want := range map[image.Point]image.Point{{20, 10}: {20, 10}, {4000, 100}: {2000, 50}, {1, 9000}: {1, 2000}} {
		var file bytes.Buffer
		if err := png.Encode(&file, image.NewGray(image.Rectangle{Max: size})); err != nil {
			t.Fatal(err)
		}
		p, err := scaledPicture(file.Bytes())
		if err != nil {
			t.Fatal(err)
		}
		if got, err := png.DecodeConfig(bytes.NewReader(p.data)); image.Pt(got.Width, got.Height) != want {
			t.Errorf("%v has become %+v (%v), want %v", size, got, err, want)
		}
		if _, err := scaledPicture(file.Bytes()[:file.Len()-20]); err == nil {
			t.Errorf("%v: a cut file was accepted", size)
		}
	}
}
