using System.Text.Json.Nodes;
using Kapell.Machinery;
using Kapell.Machinery.Settings;

namespace Kapell.Cli.Settings;

/// <summary>Translates k3s' <c>registries.yaml</c>.</summary>
internal static class K3sRegistries
{
    public static IEnumerable<K3sLine> Translate(SettingsDocument document, JsonObject content) =>
        content.SelectMany(section => Leaves([section.Key], section.Key, section.Value))
            .Select(leaf => LineOf(document.Where(leaf.Path), leaf.Keys, leaf.Value?.ToString() ?? "", content));

    private static IEnumerable<(string[] Keys, string Path, JsonNode? Value)> Leaves(string[] keys, string path, JsonNode? node) =>
        node switch
        {
            JsonObject map => map.SelectMany(entry => Leaves([.. keys, entry.Key], $"{path}.{entry.Key}", entry.Value)),
            JsonArray list => list.SelectMany((item, i) => Leaves(keys, $"{path}[{i}]", item)),
            _ => [(keys, path, node)],
        };

    private static K3sLine LineOf(string where, string[] keys, string value, JsonObject content) => keys switch
    {
        _ when value is "" or "false" => K3sLine.NotNeeded(where, "it is empty, or switched off"),
        ["mirrors", var registry, "endpoint"] when content.Object("mirrors", registry).Has("rewrite") =>
            K3sLine.NoEquivalent(where, "without its rewrite, this mirror would be asked for other images"),
        ["mirrors", var registry, "endpoint"] => Mirror(where, registry, value),
        ["mirrors", _, "rewrite", ..] =>
            K3sLine.NoEquivalent(where, "names are not rewritten; for a prefix, say registry-mirror: [REGISTRY=https://HOST/v2/PREFIX]"),
        ["configs", var host, "tls", "ca_file"] => K3sLine.Translated(where, "registry-ca", $"{host}={value}"),
        ["configs", var host, "tls", "insecure_skip_verify"] when value == "true" => K3sLine.Translated(where, "insecure-registry", host),
        ["configs", _, "tls", "cert_file" or "key_file"] => K3sLine.NoEquivalent(where, "a node shows no certificate to a registry"),
        ["configs", var host, "auth", _] => K3sLine.NoEquivalent(where,
            $"every user can read the settings; run docker --config /etc/kapell login {host}, and say registry-auth: config.json"),
        _ => K3sLine.NoEquivalent(where, "this is no known key of registries.yaml"),
    };

    private static K3sLine Mirror(string where, string registry, string endpoint)
    {
        string url = endpoint.Contains("://", StringComparison.Ordinal) ? endpoint.TrimEnd('/') : "https://" + endpoint;
        return url == "http://" + registry
            ? K3sLine.Translated(where, "plain-http-registry", registry)
            : K3sLine.Translated(where, "registry-mirror", $"{registry}={url}");
    }
}
