using System.Security.Cryptography;
using System.Text;
using Kapell.ApiServer.OpenApi;
using Kapell.ApiServer.Registry;
using Kapell.Machinery;
using Kapell.Machinery.Schemas;
using Xunit;

namespace Kapell.Kube.Tests.Machinery;

public sealed class SchemaTests
{
    /// <summary>
    /// A digest of the names, types, required fields and list semantics of all API types. A new version of the models or of facts.txt
    /// changes it: review the change, then update the digest.
    /// </summary>
    private const string Digest = "7b3b73f99aa79761e6f402595d40ec2eb6e5ebf2f1128d9174d9383b3ca9e299";

    [Fact]
    public void The_shape_of_the_api_types_matches_its_digest()
    {
        StringBuilder shape = new();
        foreach (TypeSchema type in BuiltinSchemas.Set.Types.Values.OrderBy(t => t.Name, StringComparer.Ordinal))
        {
            shape.Append(type.Name).Append(type.Atomic ? " atomic" : "").Append('\n');
            foreach (FieldSchema f in type.Fields)
            {
                shape.Append($"  {f.Name} {f.Value.GoName} {f.Required} {string.Join(',', f.PatchStrategy)} {f.PatchMergeKey} {f.ListType} "
                    + $"{string.Join(',', f.ListMapKeys)} {f.Atomic} {f.AlwaysThere} {f.DefaultJson}\n");
            }
        }

        string digest = Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(shape.ToString())));
        Assert.True(digest == Digest, digest);
    }

    [Fact]
    public void Every_resource_of_the_registry_has_its_schema() =>
        Assert.Empty(BuiltinResources.All.Concat(BuiltinResources.Beta).Select(r => r.SchemaName)
            .Where(n => BuiltinSchemas.Set.Find(n) is null));

    [Fact]
    public void Lists_carry_their_merge_keys()
    {
        FieldSchema ports = BuiltinSchemas.Set.Get("io.k8s.api.core.v1.ServiceSpec").Field("ports")!;
        Assert.Equal((ListType.Map, "port", "port,protocol"), (ports.ListType, ports.PatchMergeKey, string.Join(',', ports.ListMapKeys)));
        Assert.Equal("\"TCP\"", ports.Value.Items!.Type!.Field("protocol")!.DefaultJson);
        Assert.True(BuiltinSchemas.Set.Get("io.k8s.api.core.v1.Container").Field("name")!.Required);
        Assert.Equal(ValueKind.MicroTime, BuiltinSchemas.Set.Get("io.k8s.api.coordination.v1.LeaseSpec").Field("renewTime")!.Value.Kind);
    }

    [Fact]
    public void Documents_name_every_type_they_refer_to()
    {
        OpenApiDocuments documents = new(BuiltinSchemas.Set, BuiltinResources.All);
        string text = Encoding.UTF8.GetString(documents.V2Json.Body);
        System.Text.Json.JsonElement definitions = System.Text.Json.JsonElement.Parse(text).GetProperty("definitions");
        foreach (string reference in text.Split("\"#/definitions/")[1..].Select(p => p[..p.IndexOf('"', StringComparison.Ordinal)])
            .Distinct())
        {
            Assert.True(definitions.TryGetProperty(reference, out _), reference);
        }

        Assert.NotEmpty(documents.V2Protobuf.Body);
        Assert.Contains("api/v1", Encoding.UTF8.GetString(documents.V3Index.Body), StringComparison.Ordinal);
    }
}
