using System.Text;
using Kapell.ApiServer.Registry;
using Kapell.Kinds.Views;
using Kapell.Machinery;
using Kapell.Machinery.Views;

namespace Kapell.Kinds.Resources.Core;

/// <summary>core/v1 Secret. <c>stringData</c> is write-only: it is merged into <c>data</c> and never returned.</summary>
internal static class SecretResource
{
    public static ResourceDefinition Definition { get; } = new()
    {
        Group = "",
        Version = "v1",
        Kind = "Secret",
        Plural = "secrets",
        Singular = "secret",
        Namespaced = true,
        SchemaName = "io.k8s.api.core.v1.Secret",
        StorageKey = "secrets",
        SetDefaults = Default,
        Check = DataValidation.Secret,
        CheckUpdate = DataValidation.SecretUpdate,
        BeforeUpdate = static (updated, old, _) =>
        {
            // An update that omits the type keeps the old one.
            // Kubernetes: pkg/registry/core/secret/strategy.go
            if (updated.As<SecretView>().Type is { IsEmpty: true } type)
            {
                type.Json.Take(old.As<SecretView>().Type);
            }
        },
        SelectableFields = new Dictionary<string, Func<System.Text.Json.JsonElement, string>>
        {
            ["type"] = static o => o.Text("type"),
        },
        Columns =
        [
            Columns.Name,
            Columns.Text("Type", "What the Secret holds, such as kubernetes.io/tls."),
            Columns.Text("Data", "How many keys the Secret has."),
            Columns.Age,
        ],
        RawRow = ViewRow.Of<SecretView>(static (secret, now) =>
            [secret.Metadata.Name.Text, secret.Type.Text, (long)secret.Data.Count(), Columns.AgeOf(secret.Metadata, now)]),
    };

    private static void Default(IndexedObject obj)
    {
        SecretView secret = obj.As<SecretView>();
        foreach ((string key, string value) in secret.StringData)
        {
            secret.Data.Set(key, Convert.ToBase64String(Encoding.UTF8.GetBytes(value)));
        }

        secret.StringData.Json.Remove();
        secret.Type.DefaultIfEmpty("Opaque");
    }
}
