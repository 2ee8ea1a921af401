using System.Globalization;

namespace Kapell.Etcd.Rpc;

/// <summary>Formats and parses member and cluster IDs as etcd does: hexadecimal, without a prefix.</summary>
internal static class HexId
{
    public static string Of(ulong id) => id.ToString("x", CultureInfo.InvariantCulture);

    public static bool TryParse(string? text, out ulong id) =>
        ulong.TryParse(text, NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out id);
}
