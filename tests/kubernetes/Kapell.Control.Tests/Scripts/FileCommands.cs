using System.Globalization;
using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;

namespace Kapell.Control.Tests.Scripts;

/// <summary>The script commands for keys and for files in the script's folder.</summary>
internal sealed partial class FileCommands(Stage stage)
{
    private static readonly ECDsa Key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
    private static readonly Lazy<RSA> RsaKey = new(static () => RSA.Create(1024)); // a small key is generated faster

    public void Register()
    {
        // write PATH TEXT: in TEXT, \n is a line break and TEXT{N} is repeated N times.
        Add("write", Write);

        // inherit ROOT-DIR/static/FILE TEXT: a manifest whose pod an earlier release started. The kubelet runs it without validation.
        Add("inherit", static (path, text) =>
        {
            Write(path, text);
            string uid = Convert.ToHexStringLower(SHA256.HashData(File.ReadAllBytes(path)))[..32];
            Directory.CreateDirectory(Path.GetFullPath($"../../pods/{uid}", path));
        });
        Add("mkdir", static (path, _) => Directory.CreateDirectory(path));
        Add("link", static (path, target) => File.CreateSymbolicLink(path, target));
        Add("rm", static (path, _) => File.Delete(path));
        Add("files", Files);
        Add("authority", Authority);

        // request MACRO SUBJECT [NAME...]: defines MACRO as a certificate signing request, encoded as in spec.request.
        stage.Commands["request"] = line =>
        {
            string[] words = line.Split(' ');
            CertificateRequest request = new(words[1], Key, HashAlgorithmName.SHA256);
            SubjectAlternativeNameBuilder names = new();
            foreach (string name in words[2..])
            {
                if (IPAddress.TryParse(name, out IPAddress? address))
                {
                    names.AddIpAddress(address);
                }
                else
                {
                    names.AddDnsName(name);
                }
            }

            if (words.Length > 2)
            {
                request.CertificateExtensions.Add(names.Build());
            }

            stage.Notation.Macros[words[0]] = Convert.ToBase64String(Encoding.ASCII.GetBytes(request.CreateSigningRequestPem()));
        };
    }

    private static void Write(string path, string text) => File.WriteAllText(path, Repeated().Replace(
        text.Replace("\\n", "\n", StringComparison.Ordinal),
        static m => string.Concat(Enumerable.Repeat(m.Groups[1].Value, Convert.ToInt32(m.Groups[2].Value, 10)))));

    private void Add(string command, Action<string, string> action) => stage.Commands[command] = line =>
    {
        (string name, string text) = Flow.Split(stage.Notation.Read(line));
        string path = Path.Combine(stage.Folder, name);
        Directory.CreateDirectory(Path.GetDirectoryName(path)!);
        action(path, text);
    };

    /// <summary><c>authority PATH rsa|256|384|521 SECONDS</c> writes PATH.crt and PATH.key.</summary>
    private void Authority(string path, string text)
    {
        (string kind, string seconds) = Flow.Split(text);
        using ECDsa? curve = kind == "rsa" ? null : ECDsa.Create(ECCurve.CreateFromFriendlyName("nistP" + kind));
        CertificateRequest request = curve is null ? new("CN=ca", RsaKey.Value, HashAlgorithmName.SHA256, RSASignaturePadding.Pkcs1)
            : new("CN=ca", curve, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(new X509SubjectKeyIdentifierExtension(request.PublicKey, critical: false));
        DateTimeOffset now = stage.Notation.StepStart;
        using X509Certificate2 authority = request.CreateSelfSigned(now.AddDays(-1), now.AddSeconds(Convert.ToInt32(seconds, 10)));
        File.WriteAllText(path + ".crt", authority.ExportCertificatePem());
        File.WriteAllText(path + ".key", (curve ?? (AsymmetricAlgorithm)RsaKey.Value).ExportPkcs8PrivateKeyPem());
    }

    /// <summary>
    /// <c>files PATH [modes]</c> lists a folder, with the content of short files. Modes are shown on request,
    /// because the umask decides some.
    /// </summary>
    private void Files(string path, string modes)
    {
        List<string> lines = [];
        Walk(new DirectoryInfo(path));
        stage.Print(lines.Count == 0 ? "no files" : string.Join('\n', lines.Select(stage.Notation.Write).Order(StringComparer.Ordinal)));

        void Walk(DirectoryInfo folder)
        {
            foreach (FileSystemInfo entry in folder.Exists ? folder.GetFileSystemInfos() : [])
            {
                string content = entry.LinkTarget is { } target ? "-> " + target
                    : entry is not FileInfo file ? "folder"
                    : file.Extension == ".gz" ? "packed"
                    : file.Length > 600 ? $"{file.Length} bytes" : Flow.Write(JsonValue.Create(File.ReadAllText(file.FullName)));
                string mode = modes.Length > 0 && entry.LinkTarget is null ? Convert.ToString((int)entry.UnixFileMode, 8) + " " : "";
                bool isFolder = entry is DirectoryInfo { LinkTarget: null };
                if (!isFolder || mode.Length > 0 || !Directory.EnumerateFileSystemEntries(entry.FullName).Any())
                {
                    string name = UnixTime().Replace(Path.GetRelativePath(path, entry.FullName), HoursUntil);
                    lines.Add(Stamp().Replace($"{name} {mode}{content}", "DATE"));
                }

                if (isFolder)
                {
                    Walk((DirectoryInfo)entry);
                }
            }
        }
    }

    /// <summary>The server's date depends on the tests that have used it before.</summary>
    private string HoursUntil(Match time) =>
        $"+{(long.Parse(time.Value, CultureInfo.InvariantCulture) - stage.Time.GetUtcNow().ToUnixTimeSeconds()) / 3600.0:0}h";

    [GeneratedRegex(@"(?<=\.)\d{10}(?=\.)")]
    private static partial Regex UnixTime();

    [GeneratedRegex(@"(\w)\{(\d+)\}")]
    private static partial Regex Repeated();

    /// <summary>Matches the dates in the names of rotated logs and of a volume's timestamped folders.</summary>
    [GeneratedRegex(@"202[6-9](_\d\d){5}\.\d{7}|202[6-9]\d{4}")]
    private static partial Regex Stamp();
}
