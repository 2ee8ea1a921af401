using System.Text.Json;

namespace Kapell.Kubelet.Runtime;

/// <summary>Decodes Base64 strings from untrusted JSON.</summary>
internal static class Base64Reading
{
    public static bool TryGetBytesFromBase64Safe(this JsonElement e, out byte[] bytes)
    {
        bytes = [];
        return e.ValueKind == JsonValueKind.String && e.TryGetBytesFromBase64(out bytes!);
    }
}
