using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Kapell.Base;

namespace Kapell.Kinds.Resources.Certificates;

/// <summary>One block of a PEM text. Blocks with RFC 1421 headers, which .NET's reader skips, are parsed too.</summary>
internal sealed record PemBlock(string Label, bool HasHeaders, byte[] Bytes)
{
    private const string Begin = "-----BEGIN ", Dashes = "-----";

    public bool IsCertificate => Label == "CERTIFICATE";

    /// <summary>Returns the well-formed blocks of a text; anything between them is ignored, as by Go's pem.Decode.</summary>
    public static IEnumerable<PemBlock> AllOf(string text)
    {
        string? label = null;
        List<string> lines = [];
        foreach (string line in text.Split('\n').Select(static l => l.TrimEnd()))
        {
            if (line.StartsWith(Begin, StringComparison.Ordinal) && line.EndsWith(Dashes, StringComparison.Ordinal))
            {
                label = line[Begin.Length..^Dashes.Length];
                lines.Clear();
            }
            else if (label is not null && line == $"-----END {label}{Dashes}")
            {
                int headers = lines.TakeWhile(static l => l.Contains(':', StringComparison.Ordinal)).Count();
                string data = string.Concat(lines.Skip(headers));
                byte[] bytes = new byte[data.Length];
                if (GoBase64.TryDecode(data, bytes, out int length))
                {
                    yield return new PemBlock(label, headers > 0, bytes[..length]);
                }

                label = null;
            }
            else
            {
                lines.Add(line);
            }
        }
    }

    /// <summary>Parses the block as an X.509 certificate, which the caller disposes; null if the bytes are not a certificate.</summary>
    public X509Certificate2? ToCertificate()
    {
        try
        {
            return X509CertificateLoader.LoadCertificate(Bytes);
        }
        catch (CryptographicException)
        {
            return null;
        }
    }
}
