package python

// distributions maps common modules to their packages, where the names differ.
var distributions = map[string]string{
	"cv2": "opencv-python-headless", "PIL": "pillow", "sklearn": "scikit-learn", "skimage": "scikit-image", "yaml": "pyyaml",
	"bs4": "beautifulsoup4", "dotenv": "python-dotenv", "dateutil": "python-dateutil", "git": "gitpython", "absl": "absl-py",
	"hydra": "hydra-core", "attr": "attrs", "google.protobuf": "protobuf", "pkg_resources": "setuptools<81", "faiss": "faiss-cpu",
	"orbax.export": "orbax-export", "orbax.checkpoint": "orbax-checkpoint", "orbax": "orbax-checkpoint", "pynvml": "nvidia-ml-py",
}

// DistributionOf returns the requirement for a common module whose package has another name, or "".
func DistributionOf(module string) string { return distributions[module] }
