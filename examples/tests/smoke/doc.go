// Package smoke tests the main job with real programs: dig, HAProxy under requests, and a Terraform
// plan. It is part of "make test", so it must stay fast, and pass without root on a busy machine.
package smoke
