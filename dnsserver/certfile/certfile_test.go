package certfile

import (
	"errors"
	"io/fs"
	"strings"
	"testing"
)

func TestOnlyTheReaderNamesAMissingFile(t *testing.T) {
	t.Parallel()
	read := func(string) ([]byte, error) { return nil, fs.ErrNotExist }
	_, err := Load(read, "cert.pem", "the key itself", func(error) {})
	if !errors.Is(err, fs.ErrNotExist) || strings.Contains(err.Error(), "itself") {
		t.Errorf("got %v", err)
	}
}
