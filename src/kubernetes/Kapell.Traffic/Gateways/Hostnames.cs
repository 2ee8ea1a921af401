namespace Kapell.Traffic.Gateways;

/// <summary>Compares the hostnames of listeners and routes: a name, a wildcard for one or more labels, or empty for all hosts.</summary>
internal static class Hostnames
{
    private const int LengthMax = 253;

    /// <summary>Lists the hostnames that match a host, from the host itself to the empty one.</summary>
    public static List<string> Covering(string host)
    {
        host = host.TrimEnd('.').ToLowerInvariant();
        List<string> names = [host];
        for (int dot = host.IndexOf('.', Math.Max(0, host.Length - LengthMax)); dot >= 0; dot = host.IndexOf('.', dot + 1))
        {
            names.Add(string.Concat("*", host.AsSpan(dot)));
        }

        names.Add("");
        return names;
    }

    /// <returns>The more specific of two hostnames; null if no host matches both.</returns>
    public static string? Intersect(string a, string b) => Covers(a, b) ? b : Covers(b, a) ? a : null;

    private static bool Covers(string wide, string narrow) =>
        wide.Length == 0 || wide == narrow || (wide[0] == '*' && narrow.AsSpan().EndsWith(wide.AsSpan(1)));
}
