using System.Globalization;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Kapell.Cluster.DataFolder;

namespace Kapell.Cluster.Pki;

/// <summary>Reports when the certificates of a cluster expire. Certificates are world-readable, so this needs no privileges.</summary>
internal static class CertificateDates
{
    /// <summary>Returns one line for each expired or unreadable certificate, or else one line with the next expiry date.</summary>
    public static (bool Good, IReadOnlyList<string> Lines) Read(ClusterLayout layout, TimeProvider time)
    {
        DateTime now = time.GetUtcNow().UtcDateTime;
        List<(string File, DateTime End)> all = [];
        List<string> lines = [];
        string[] files = Directory.Exists(layout.Pki) ? Directory.GetFiles(layout.Pki, "*.crt") : [];
        foreach (string file in files.Order(StringComparer.Ordinal))
        {
            try
            {
                using X509Certificate2 first = X509Certificate2.CreateFromPem(File.ReadAllText(file));
                all.Add((file, first.NotAfter.ToUniversalTime()));
                if (first.NotBefore.ToUniversalTime() > now.AddMinutes(1)
                    && !file.EndsWith(NextKeys.LinkFile(""), StringComparison.Ordinal))
                {
                    lines.Add($"{file} is not valid before {Date(first.NotBefore.ToUniversalTime())}: is this machine's clock right?");
                }
            }
            catch (Exception e) when (e is CryptographicException or IOException or UnauthorizedAccessException)
            {
                lines.Add($"{file} cannot be read: {e.Message}");
            }
        }

        lines.AddRange(all.Where(c => c.End <= now).Select(c => $"{c.File} expired on {Date(c.End)}"));
        if (lines.Count > 0 || all.Count == 0)
        {
            return (lines.Count == 0, lines);
        }

        (string next, DateTime end) = all.MinBy(c => c.End);
        return (true, [$"good until {Date(end)} ({Path.GetFileName(next)}); kapell renews them long before"]);
    }

    private static string Date(DateTime end) => end.ToString("yyyy-MM-dd HH:mm'Z'", CultureInfo.InvariantCulture);
}
