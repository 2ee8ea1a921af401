using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Machinery;

namespace Kapell.Network.Ingress;

/// <summary>
/// Keeps the large values that no route can use out of the ingress's caches of Secrets and ConfigMaps. A route that names one finds it
/// empty, and is refused as it would be for the real value.
/// </summary>
internal static class RoutedData
{
    private const int SmallBytes = 1 << 10;

    private static readonly byte[][] HashMarks =
        [.. ((string[])[":$2a$", ":$2b$", ":$2y$", ":$apr1$", ":{SHA}"]).Select(Encoding.ASCII.GetBytes)];

    private static readonly InformerOptions ForConfigMaps = new() { Transform = WithoutUnusable };
    private static readonly InformerOptions ForSecrets = ForConfigMaps with { FieldSelector = "type!=helm.sh/release.v1" };

    public static InformerOptions OptionsFor(GroupVersionResource resource)
    {
        if (resource == Resources.Secrets)
        {
            return ForSecrets;
        }

        return resource == Resources.ConfigMaps ? ForConfigMaps : InformerOptions.Everything;
    }

    private static KubeObject WithoutUnusable(KubeObject whole)
    {
        if (whole.Utf8.Length < 4 * SmallBytes)
        {
            return whole;
        }

        JsonObject kept = whole.ToNode();
        kept.Remove("binaryData");
        (kept["metadata"] as JsonObject)?.Remove("annotations");
        if (kept["data"] is JsonObject data)
        {
            foreach (JsonProperty entry in whole.Root.Get("data").EnumerateObject().Where(static entry => !IsUsable(entry)))
            {
                data[entry.Name] = "";
            }
        }

        return KubeObject.From(kept);
    }

    private static bool IsUsable(JsonProperty entry)
    {
        if (entry.Name is "tls.crt" or "tls.key" or "ca.crt" or "auth" or "users" or "username" or "password")
        {
            return true;
        }

        if (entry.Value.ValueKind != JsonValueKind.String || !entry.Value.TryGetBytesFromBase64(out byte[]? value))
        {
            return false;
        }

        // Traefik takes a file of htpasswd under any key.
        return value.Length <= SmallBytes || HashMarks.Any(mark => value.AsSpan().IndexOf(mark) >= 0);
    }
}
