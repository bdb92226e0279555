package compat

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/go-plugin"
	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/terraform-plugin-go/tfprotov6/tf6server"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/emptypb"
)

// element is a schema, block, attribute or parameter of Terraform's plugin protocol.
type element struct {
	Name, TypeName, Nesting                                  string
	Type                                                     []byte
	Required, Optional, Sensitive, WriteOnly, AllowNullValue bool
	Schema, Block, NestedType, Return, VariadicParameter     *element
	Attributes, BlockTypes, Parameters                       []*element
}

// providerSchema asks the provider itself, because Terraform before 1.14 does not show actions.
func providerSchema(t *testing.T, b *build) string {
	client := plugin.NewClient(&plugin.ClientConfig{
		HandshakeConfig: plugin.HandshakeConfig{
			ProtocolVersion: 6, MagicCookieKey: "TF_PLUGIN_MAGIC_COOKIE",
			MagicCookieValue: "d602bf8f470bc67ca7faa0386276bbdd4330efaf76d1a219cb4d6991ca9872b2",
		},
		Plugins:          plugin.PluginSet{"provider": &tf6server.GRPCProviderPlugin{}},
		Cmd:              stage(tempDir(t)).Cmd(t.Context(), nil, b.path(provider)),
		SkipHostEnv:      true,
		AllowedProtocols: []plugin.Protocol{plugin.ProtocolGRPC},
		Logger:           hclog.NewNullLogger(),
	})
	defer client.Kill()
	conn, err := client.Client()
	must(t, err)
	kind, err := protoregistry.GlobalTypes.FindMessageByName("tfplugin6.GetProviderSchema.Response")
	must(t, err)
	answer := kind.New().Interface()
	must(t, conn.(*plugin.GRPCClient).Conn.Invoke(t.Context(), "/tfplugin6.Provider/GetProviderSchema", &emptypb.Empty{}, answer))
	return protojson.Format(answer)
}

func TestProviderSchema(t *testing.T) {
	guard(t, "provider", func(t *testing.T, b *build) surface {
		schema, s := decode[object](t, providerSchema(t, b)), surface{}
		s.addElement(t, "provider", decode[*element](t, encode(t, schema["provider"])))
		for kind, key := range map[string]string{
			"resource": "resourceSchemas", "data": "dataSourceSchemas", "ephemeral": "ephemeralResourceSchemas",
			"list": "listResourceSchemas", "action": "actionSchemas", "function": "functions",
		} {
			elements := decode[map[string]*element](t, encode(t, schema[key]))
			if len(elements) == 0 {
				t.Errorf("found no %s", key)
			}
			for name, e := range elements {
				s.addElement(t, kind+" "+name, e)
			}
		}
		return s
	})
}

func (s surface) addElement(t *testing.T, name string, e *element) {
	if e == nil {
		return
	}
	if e.Type != nil {
		s.addType(name, decode[any](t, string(e.Type)))
	} else if e.Nesting != "" || s[name] == "" {
		s[name] = strings.TrimSpace("block " + e.Nesting)
	}
	for property, has := range map[string]bool{
		required: e.Required, ".(settable)": e.Required || e.Optional, ".(nullable)": e.AllowNullValue,
	} {
		if has {
			s[name+property] = present
		}
	}
	if e.Name != "" {
		s[name+".(sensitive)"], s[name+".(write-only)"] = fmt.Sprint(e.Sensitive), fmt.Sprint(e.WriteOnly)
	}
	for _, inner := range []*element{e.Schema, e.Block, e.NestedType} {
		s.addElement(t, name, inner)
	}
	for _, part := range append(e.Attributes, e.BlockTypes...) {
		s.addElement(t, name+"."+part.Name+part.TypeName, part)
	}
	for i, parameter := range e.Parameters {
		parameter.Required = true
		s.addElement(t, fmt.Sprint(name, ".argument", i+1), parameter)
	}
	s.addElement(t, name+".arguments", e.VariadicParameter)
	s.addElement(t, name+".result", e.Return)
}

// addType adds a type such as ["list", ["object", {"a": "string"}]] by parts, so that it can grow.
func (s surface) addType(name string, kind any) {
	pair, ok := kind.([]any)
	if !ok || pair[0] == "tuple" {
		s[name] = fmt.Sprint(kind)
		return
	}
	s[name] = fmt.Sprint(pair[0])
	fields, ok := pair[1].(object)
	if !ok {
		s.addType(name+"[]", pair[1])
	}
	for key, field := range fields {
		s.addType(name+"."+key, field)
	}
}

func TestModules(t *testing.T) {
	guard(t, "modules", func(t *testing.T, b *build) surface {
		paths, err := filepath.Glob(filepath.Join(b.src, "modules", "*", "*.tf"))
		must(t, err)
		s := surface{}
		for _, path := range paths {
			file, diagnostics := hclsyntax.ParseConfig([]byte(read(t, path)), path, hcl.InitialPos)
			if diagnostics.HasErrors() {
				t.Fatal(diagnostics)
			}
			for _, block := range file.Body.(*hclsyntax.Body).Blocks {
				if block.Type != "variable" && block.Type != "output" {
					continue
				}
				module := filepath.Base(filepath.Dir(path))
				name := module + "." + block.Type + " " + block.Labels[0]
				s[module], s[name], s[name+".sensitive"] = present, present, "false"
				for _, key := range []string{"type", "default", "sensitive"} {
					if a := block.Body.Attributes[key]; a != nil {
						s[name+"."+key] = strings.Join(strings.Fields(string(a.Expr.Range().SliceBytes(file.Bytes))), " ")
					}
				}
				if block.Type == "variable" && s[name+".default"] == "" {
					s[name+required] = present
				}
			}
		}
		return s
	})
}
