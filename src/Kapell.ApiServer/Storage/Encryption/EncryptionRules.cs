using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Machinery;
using Kapell.Machinery.Yaml;

namespace Kapell.ApiServer.Storage.Encryption;

/// <summary>
/// The EncryptionConfiguration of <c>--encryption-provider-config</c>. A resource's first provider encrypts new values, and all its
/// providers decrypt; to rotate a key, put the new one first and rewrite the objects.
/// </summary>
internal sealed class EncryptionRules
{
    private static readonly int[] KeyLengths = [16, 24, 32];
    private static readonly TimeSpan KmsTimeout = TimeSpan.FromSeconds(3);
    private readonly List<(string[] Resources, IEncryptionProvider[] Seals)> _rules = [];

    /// <summary>All providers of the configuration, one per key.</summary>
    public IReadOnlyList<IEncryptionProvider> All => [.. _rules.SelectMany(static r => r.Seals)];

    /// <param name="path">The file, for messages.</param>
    /// <param name="content">An EncryptionConfiguration, YAML or JSON.</param>
    /// <param name="connect">Creates the provider for a KMS plugin; called once per plugin name.</param>
    /// <exception cref="FormatException">The configuration is invalid; the message names the field.</exception>
    public static EncryptionRules Parse(string path, ReadOnlySpan<byte> content, Func<KmsSettings, IEncryptionProvider> connect)
    {
        JsonObject file = YamlToJson.Convert(content, out _) as JsonObject ?? throw Wrong(path, "", "is empty");
        if (file.Text("kind") != "EncryptionConfiguration"
            || !file.Text("apiVersion").StartsWith("apiserver.config.k8s.io/", StringComparison.Ordinal))
        {
            throw Wrong(path, "kind", "must be EncryptionConfiguration of apiserver.config.k8s.io/v1");
        }

        EncryptionRules rules = new();
        Dictionary<KmsSettings, IEncryptionProvider> plugins = [];
        JsonArray entries = file.Array("resources") ?? throw Wrong(path, "resources", "at least one is required");
        for (int i = 0; i < entries.Count; i++)
        {
            string at = $"resources[{i}]";
            string[] resources = [.. (entries[i] as JsonObject)?.Array("resources")?.Select(static r => (string?)r ?? "") ?? []];
            JsonObject[] providers = [.. (entries[i] as JsonObject)?.Array("providers")?.OfType<JsonObject>() ?? []];
            IEncryptionProvider[] seals = [.. providers.SelectMany((p, n) => Seals(path, $"{at}.providers[{n}]", p, plugins, connect))];
            rules._rules.Add(resources.Length > 0 && seals.Length > 0 ? (resources, seals)
                : throw Wrong(path, at, "resources and providers need at least one entry"));
        }

        return rules;
    }

    /// <summary>The providers of the first rule that names the resource. Empty: the resource is stored unencrypted.</summary>
    public IReadOnlyList<IEncryptionProvider> For(string group, string plural) =>
        _rules.FirstOrDefault(r => r.Resources.Any(n => Names(n, group, plural))).Seals ?? [];

    private static bool Names(string name, string group, string plural) =>
        name == "*.*" || name == "*." + group || name == (group.Length == 0 ? plural : $"{plural}.{group}");

    private static IEnumerable<IEncryptionProvider> Seals(string path, string at, JsonObject provider,
        Dictionary<KmsSettings, IEncryptionProvider> plugins, Func<KmsSettings, IEncryptionProvider> connect)
    {
        string kind = provider.Count == 1 ? provider.First().Key : throw Wrong(path, at, "must name exactly one provider");
        switch (kind)
        {
            case "identity":
                return [new IdentityProvider()];
            case "aesgcm":
                return Keys(path, at, provider[kind]).Select(static k => new AesGcmProvider(k.Name, k.Secret));
            case "aescbc":
                return Keys(path, at, provider[kind]).Select(static k => new AesCbcProvider(k.Name, k.Secret));
            case "kms":
                KmsSettings settings = Plugin(path, at + ".kms", provider.Object(kind) ?? []);
                if (plugins.Keys.Any(p => p.Name == settings.Name && p != settings))
                {
                    throw Wrong(path, at + ".kms.name", $"\"{settings.Name}\" already names another plugin; use unique names");
                }

                return [plugins.TryGetValue(settings, out IEncryptionProvider? known) ? known : plugins[settings] = connect(settings)];
            default:
                throw Wrong(path, $"{at}.{kind}", "this server has the providers identity, aesgcm, aescbc and kms");
        }
    }

    private static KmsSettings Plugin(string path, string at, JsonObject plugin)
    {
        if (plugin.FirstOrDefault(static f => f.Key is not ("apiVersion" or "name" or "endpoint" or "timeout")) is { Key: { } unknown })
        {
            throw Wrong(path, $"{at}.{unknown}", "a plugin of version v2 has apiVersion, name, endpoint and timeout only");
        }

        string name = plugin.Text("name"), endpoint = plugin.Text("endpoint"), timeout = plugin.Text("timeout");
        if (plugin.Text("apiVersion") != "v2")
        {
            throw Wrong(path, at + ".apiVersion", "must be v2; plugins of version v1 are not supported");
        }

        if (name.Length == 0 || name.Contains(':', StringComparison.Ordinal))
        {
            throw Wrong(path, at + ".name", "is required, and has no colon");
        }

        if (!endpoint.StartsWith("unix:///", StringComparison.Ordinal))
        {
            throw Wrong(path, at + ".endpoint", $"\"{endpoint}\" must be unix:///PATH");
        }

        try
        {
            TimeSpan patience = timeout.Length == 0 ? KmsTimeout : GoDuration.Parse(timeout);
            return patience > TimeSpan.Zero ? new KmsSettings(name, endpoint, patience)
                : throw Wrong(path, at + ".timeout", "should be a positive value");
        }
        catch (FormatException e) when (!e.Message.StartsWith(path, StringComparison.Ordinal))
        {
            throw Wrong(path, at + ".timeout", e.Message);
        }
    }

    private static List<(string Name, byte[] Secret)> Keys(string path, string at, JsonNode? provider)
    {
        List<(string, byte[])> keys = [];
        foreach (JsonObject key in ((provider as JsonObject)?.Array("keys") ?? []).OfType<JsonObject>())
        {
            string name = key.Text("name");
            byte[] secret = new byte[64];
            // The error message must never include the secret.
            if (name.Length == 0 || name.Contains(':', StringComparison.Ordinal)
                || !Convert.TryFromBase64String(key.Text("secret"), secret, out int length) || !KeyLengths.Contains(length))
            {
                throw Wrong(path, at + ".keys", "every key needs a name without a colon, and a secret of 16, 24 or 32 bytes in base64");
            }

            keys.Add((name, secret[..length]));
        }

        return keys.Count > 0 ? keys : throw Wrong(path, at + ".keys", "at least one is required");
    }

    private static FormatException Wrong(string path, string field, string why) => new($"{path}: {field}: {why}");
}
