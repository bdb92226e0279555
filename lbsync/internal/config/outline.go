package config

import (
	"bytes"
	"fmt"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/gossip/gossip/agent/x/textfile"
)

// Block is a block at the top of an HCL file.
type Block struct {
	Type   string
	Labels []string
	End    int // offset of the closing brace
}

// Outline returns the blocks of an HCL file in UTF-8, which need not be a complete configuration.
func Outline(path string, src []byte) ([]Block, error) {
	if isJSON(path) {
		return nil, fmt.Errorf("%s is JSON, and only HCL can be edited", path)
	}
	if err := checkBeforeParsing(text{path, src}); err != nil {
		return nil, err
	}
	file, diags := hclsyntax.ParseConfig(src, path, hcl.InitialPos)
	if diags.HasErrors() {
		return nil, describe(firstError(diags))
	}

	var all []Block
	for _, b := range file.Body.(*hclsyntax.Body).Blocks {
		all = append(all, Block{b.Type, b.Labels, b.CloseBraceRange.Start.Byte})
	}
	return all, nil
}

// Parse is Load for content that is not saved yet.
func Parse(path string, src []byte) (*Config, error) {
	src, err := textfile.Read(bytes.NewReader(src), textfile.MaxSize)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return parse([]text{{path, src}})
}

// CheckLabel returns an error if a block cannot have this name.
func CheckLabel(name string) error {
	if !labelPattern.MatchString(name) {
		return fmt.Errorf("is %q; want %s", name, labelRule)
	}
	return nil
}
