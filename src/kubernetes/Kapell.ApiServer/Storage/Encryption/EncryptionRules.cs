using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Machinery;
using Kapell.Machinery.Settings;

namespace Kapell.ApiServer.Storage.Encryption;

/// <summary>
/// The EncryptionConfiguration of <c>--encryption-provider-config</c>. A resource's first provider encrypts new values, and all its
/// providers decrypt; to rotate a key, put the new one first and rewrite the objects.
/// </summary>
internal sealed class EncryptionRules
{
    private static readonly int[] KeyLengths = [16, 24, 32];
    private static readonly TimeSpan KmsTimeout = TimeSpan.FromSeconds(3);

    private static readonly SettingsShape Shape = SettingsShape.Of("""
        apiVersion: string
        kind: string
        resources:
        - resources: [string]
          providers:
          - aesgcm: &keys {keys: [{name: string, secret: string}]}
            aescbc: *keys
            secretbox: *keys
            identity: {}
            kms: {apiVersion: string, name: string, endpoint: string, timeout: duration, cachesize: int}
        """);

    private readonly List<(string[] Resources, IEncryptionProvider[] Seals)> _rules = [];

    /// <summary>All providers of the configuration, one per key.</summary>
    public IReadOnlyList<IEncryptionProvider> All => [.. _rules.SelectMany(static r => r.Seals)];

    /// <param name="path">The file, for messages.</param>
    /// <param name="content">An EncryptionConfiguration, YAML or JSON.</param>
    /// <param name="connect">Creates the provider for a KMS plugin; called once per plugin name.</param>
    /// <exception cref="FormatException">The configuration is invalid; the message names the field.</exception>
    public static EncryptionRules Parse(string path, ReadOnlySpan<byte> content, Func<KmsSettings, IEncryptionProvider> connect)
    {
        SettingsDocument file = SettingsDocument.Parse(path, content).OfKind("EncryptionConfiguration", "apiserver.config.k8s.io/v1");
        EncryptionRules rules = new();
        Dictionary<KmsSettings, IEncryptionProvider> plugins = [];
        foreach ((int i, JsonObject entry) in file.Read(Shape).Items("resources").Index())
        {
            string at = $"resources[{i}]";
            string[] resources = [.. entry.Texts("resources").Select(EncryptedNames.Normal)];
            foreach ((int n, string name) in resources.Index())
            {
                if (EncryptedNames.Fault(name, resources.Where((_, other) => other != n), rules._rules.SelectMany(static r => r.Resources))
                    is { } fault)
                {
                    throw file.Wrong($"{at}.resources[{n}]", $"\"{name}\": {fault}");
                }
            }

            IEncryptionProvider[] seals =
                [.. entry.Items("providers").SelectMany((p, n) => Seals(file, $"{at}.providers[{n}]", p, plugins, connect))];
            rules._rules.Add(resources.Length > 0 && seals.Length > 0 ? (resources, seals)
                : throw file.Wrong(at, "resources and providers need at least one entry"));
        }

        return rules._rules.Count > 0 ? rules : throw file.Wrong("resources", "at least one is required");
    }

    /// <summary>
    /// The providers of the first name that covers the resource, from all rules with that name. Empty: the resource is stored unencrypted.
    /// </summary>
    public IReadOnlyList<IEncryptionProvider> For(string group, string plural)
    {
        string wanted = group.Length == 0 ? plural : $"{plural}.{group}";
        string? name = _rules.SelectMany(static r => r.Resources).FirstOrDefault(n => EncryptedNames.Covers(n, wanted));
        return [.. _rules.Where(r => r.Resources.Contains(name)).SelectMany(static r => r.Seals)];
    }

    private static IEnumerable<IEncryptionProvider> Seals(SettingsDocument file, string at, JsonObject provider,
        Dictionary<KmsSettings, IEncryptionProvider> plugins, Func<KmsSettings, IEncryptionProvider> connect)
    {
        string kind = provider.Count == 1 ? provider.First().Key : throw file.Wrong(at, "must name exactly one provider");
        switch (kind)
        {
            case "identity":
                return [new IdentityProvider()];
            case "aesgcm":
                return Keys(file, at, provider[kind]).Select(static k => new AesGcmProvider(k.Name, k.Secret));
            case "aescbc":
                return Keys(file, at, provider[kind]).Select(static k => new AesCbcProvider(k.Name, k.Secret));
            case "kms":
                KmsSettings settings = Plugin(file, at + ".kms", provider.Object(kind) ?? []);
                if (plugins.Keys.Any(p => p.Name == settings.Name && p != settings))
                {
                    throw file.Wrong(at + ".kms.name", $"\"{settings.Name}\" already names another plugin; use unique names");
                }

                return [plugins.TryGetValue(settings, out IEncryptionProvider? known) ? known : plugins[settings] = connect(settings)];
            default:
                throw file.Wrong($"{at}.{kind}", "this server has the providers identity, aesgcm, aescbc and kms");
        }
    }

    private static KmsSettings Plugin(SettingsDocument file, string at, JsonObject plugin)
    {
        string name = plugin.Text("name"), endpoint = plugin.Text("endpoint"), timeout = plugin.Text("timeout");
        if (plugin.Text("apiVersion") != "v2")
        {
            throw file.Wrong(at + ".apiVersion", "must be v2; plugins of version v1 are not supported");
        }

        if (name.Length == 0 || name.Contains(':', StringComparison.Ordinal))
        {
            throw file.Wrong(at + ".name", "is required, and has no colon");
        }

        if (!endpoint.StartsWith("unix:///", StringComparison.Ordinal))
        {
            throw file.Wrong(at + ".endpoint", $"\"{endpoint}\" must be unix:///PATH");
        }

        if (plugin.Has("cachesize"))
        {
            throw file.Wrong(at + ".cachesize", "is not supported in v2");
        }

        TimeSpan patience = timeout.Length == 0 ? KmsTimeout : GoDuration.Parse(timeout);
        return patience > TimeSpan.Zero ? new KmsSettings(name, endpoint, patience)
            : throw file.Wrong(at + ".timeout", "should be a positive value");
    }

    private static List<(string Name, byte[] Secret)> Keys(SettingsDocument file, string at, JsonNode? provider)
    {
        List<(string, byte[])> keys = [];
        foreach (JsonObject key in ((provider as JsonObject)?.Array("keys") ?? []).OfType<JsonObject>())
        {
            string name = key.Text("name");
            byte[] secret = new byte[64];
            // The error message must never include the secret.
            if (name.Length == 0 || name.Contains(':', StringComparison.Ordinal)
                || !GoBase64.TryDecode(key.Text("secret"), secret, out int length) || !KeyLengths.Contains(length))
            {
                throw file.Wrong(at + ".keys", "every key needs a name without a colon, and a secret of 16, 24 or 32 bytes in base64");
            }

            keys.Add((name, secret[..length]));
        }

        return keys.Count > 0 ? keys : throw file.Wrong(at + ".keys", "at least one is required");
    }
}
