// Command schemajson prints the schemas of the provider in the format of `terraform providers
// schema -json`. It reads them from the provider, so the documentation includes features that the
// installed Terraform does not support, such as actions.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/providerserver"
	"github.com/hashicorp/terraform-plugin-go/tfprotov6"

	"github.com/gossip/gossip/terraform-provider/internal/provider"
)

func main() {
	if err := run(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, "schemajson:", err)
		os.Exit(1)
	}
}

// run asks the provider for its schemas, and prints them. Any diagnostic counts as an error.
func run(ctx context.Context) error {
	server := providerserver.NewProtocol6(provider.New("dev")())()
	schemas, err := server.GetProviderSchema(ctx, &tfprotov6.GetProviderSchemaRequest{})
	if err != nil {
		return err
	}
	identities, err := server.GetResourceIdentitySchemas(ctx, &tfprotov6.GetResourceIdentitySchemasRequest{})
	if err != nil {
		return err
	}

	diags := append(schemas.Diagnostics, identities.Diagnostics...)
	if len(diags) > 0 {
		return errors.New(diags[0].Summary + ": " + diags[0].Detail)
	}

	return json.NewEncoder(os.Stdout).Encode(object{
		"format_version": "1.0",
		"provider_schemas": object{"gossip": object{
			"provider":                   schema(schemas.Provider),
			"resource_schemas":           convert(schemas.ResourceSchemas, schema),
			"data_source_schemas":        convert(schemas.DataSourceSchemas, schema),
			"ephemeral_resource_schemas": convert(schemas.EphemeralResourceSchemas, schema),
			"list_resource_schemas":      convert(schemas.ListResourceSchemas, schema),
			"action_schemas": convert(schemas.ActionSchemas, func(a *tfprotov6.ActionSchema) object {
				return schema(a.Schema)
			}),
			"functions":                 convert(schemas.Functions, function),
			"resource_identity_schemas": convert(identities.IdentitySchemas, identity),
		}},
	})
}

// object is a JSON object.
type object map[string]any

// convert returns an object with the result of toObject for each schema, by name.
func convert[S any](schemas map[string]S, toObject func(S) object) object {
	o := object{}
	for name, s := range schemas {
		o[name] = toObject(s)
	}
	return o
}

func schema(s *tfprotov6.Schema) object { return object{"version": s.Version, "block": block(s.Block)} }

func block(b *tfprotov6.SchemaBlock) object {
	nested := object{}
	for _, n := range b.BlockTypes {
		nested[n.TypeName] = object{"block": block(n.Block), "nesting_mode": strings.ToLower(n.Nesting.String())}
	}
	return object{
		"description":      b.Description,
		"description_kind": "markdown",
		"attributes":       attributes(b.Attributes),
		"block_types":      nested,
	}
}

// attributes returns the JSON form of attributes, by name. Each has a type, or nested attributes.
func attributes(list []*tfprotov6.SchemaAttribute) object {
	o := object{}
	for _, a := range list {
		attribute := object{
			"description":      a.Description,
			"description_kind": "markdown",
			"required":         a.Required,
			"optional":         a.Optional,
			"computed":         a.Computed,
			"sensitive":        a.Sensitive,
			"write_only":       a.WriteOnly,
		}
		if a.NestedType == nil {
			attribute["type"] = a.Type
		} else {
			attribute["nested_type"] = object{
				"attributes":   attributes(a.NestedType.Attributes),
				"nesting_mode": strings.ToLower(a.NestedType.Nesting.String()),
			}
		}
		o[a.Name] = attribute
	}
	return o
}

func identity(s *tfprotov6.ResourceIdentitySchema) object {
	o := object{}
	for _, a := range s.IdentityAttributes {
		o[a.Name] = object{"type": a.Type, "description": a.Description, "required_for_import": a.RequiredForImport}
	}
	return object{"version": s.Version, "attributes": o}
}

func function(f *tfprotov6.Function) object {
	var parameters []object
	for _, p := range f.Parameters {
		parameters = append(parameters, object{"name": p.Name, "type": p.Type, "description": p.Description})
	}
	return object{
		"description": f.Description,
		"summary":     f.Summary,
		"return_type": f.Return.Type,
		"parameters":  parameters,
	}
}
