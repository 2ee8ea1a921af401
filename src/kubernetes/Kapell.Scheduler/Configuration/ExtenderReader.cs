using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Kapell.Base;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.Scheduler.Extenders;

namespace Kapell.Scheduler.Configuration;

/// <summary>Reads and validates the <c>extenders</c> section of the configuration.</summary>
/// <remarks>Kubernetes: pkg/scheduler/apis/config/validation/validation.go</remarks>
internal static class ExtenderReader
{
    private static readonly TimeSpan AnswerTime = TimeSpan.FromSeconds(5);

    public static IReadOnlyList<ExtenderSettings> Read(SettingsNode file)
    {
        List<ExtenderSettings> extenders = [];
        foreach (SettingsNode node in file.Objects("extenders"))
        {
            ExtenderSettings extender = One(node);
            if (extender.BindVerb.Length > 0 && extenders.Exists(static e => e.BindVerb.Length > 0))
            {
                throw node.Wrong("bindVerb", "another extender binds already", "leave one of the two");
            }

            if (extenders.Exists(e => e.Resources.Overlaps(extender.Resources)))
            {
                throw node.Wrong("managedResources", "another extender manages one of them already", "name each resource once");
            }

            extenders.Add(extender);
        }

        return extenders;
    }

    private static ExtenderSettings One(SettingsNode node)
    {
        if (!Uri.TryCreate(node.Text("urlPrefix"), UriKind.Absolute, out Uri? url) || url.Scheme is not ("http" or "https"))
        {
            throw node.Wrong("urlPrefix", "is not an HTTP or HTTPS URL", "write one such as http://127.0.0.1:8888/scheduler");
        }

        if (node.Text("preemptVerb").Length > 0)
        {
            throw node.Wrong("preemptVerb", "preemption through extenders is not supported",
                "remove the line; the extender still filters the node after the victims have terminated");
        }

        string prioritize = node.Text("prioritizeVerb");
        if (prioritize.Length > 0 && !node.Has("weight"))
        {
            throw node.Wrong("weight", "is missing", "an extender that prioritizes needs a weight of 1 or more");
        }

        HashSet<string> resources = new(StringComparer.Ordinal), own = new(StringComparer.Ordinal);
        foreach (SettingsNode item in node.Objects("managedResources"))
        {
            string name = item.Text("name");
            if (!name.Contains('/', StringComparison.Ordinal) || Names.IsQualifiedName(name).Count > 0 || !resources.Add(name))
            {
                throw item.Wrong("name", $"\"{name}\" is a duplicate or not an extended resource", "write one such as example.com/gpu");
            }

            if (item.Bool("ignoredByScheduler", absent: false))
            {
                own.Add(name);
            }

            item.End();
        }

        bool isSecure = node.Bool("enableHTTPS", url.Scheme == "https");
        if (isSecure != (url.Scheme == "https"))
        {
            throw node.Wrong("enableHTTPS", $"does not go with the address {url}", "write true for an https address only");
        }

        RestConfig server = new() { Server = url, Timeout = node.Duration("httpTimeout", AnswerTime), InsecureSkipTlsVerify = isSecure };
        ExtenderSettings extender = new()
        {
            Server = node.Object("tlsConfig") is { } tls ? Tls(server, tls) : server, FilterVerb = node.Text("filterVerb"),
            PrioritizeVerb = prioritize,
            BindVerb = node.Text("bindVerb"), Weight = node.Int("weight", 1, prioritize.Length > 0 ? 1 : 0, int.MaxValue),
            KnowsNodes = node.Bool("nodeCacheCapable", absent: false),
            IsIgnorable = node.Bool("ignorable", absent: false), Resources = resources, OwnResources = own,
        };
        node.End();
        return extender;
    }

    /// <summary>Applies an extender's tlsConfig. As in upstream, the server certificate is not verified if no CA is given.</summary>
    private static RestConfig Tls(RestConfig server, SettingsNode tls)
    {
        string authority = Pem(tls, "ca"), certificate = Pem(tls, "cert"), key = Pem(tls, "key");
        X509Certificate2Collection authorities = [];
        try
        {
            authorities.ImportFromPem(authority);
            bool isChecked = authorities.Count > 0 && !tls.Bool("insecure", absent: false);
            server = server with
            {
                TlsServerName = tls.Text("serverName"), Authorities = isChecked ? authorities : null, InsecureSkipTlsVerify = !isChecked,
                ClientCertificate = certificate.Length > 0 ? TlsCertificate.FromPem(certificate, key) : null,
            };
        }
        catch (Exception e) when (e is CryptographicException or ArgumentException)
        {
            throw tls.Wrong("certFile", e.Message, "give certificates and their key as PEM");
        }

        tls.Has("insecure");
        tls.End();
        return server;
    }

    private static string Pem(SettingsNode tls, string what)
    {
        string data = tls.Text(what + "Data"), file = tls.Text(what + "File");
        try
        {
            return data.Length > 0 ? Encoding.UTF8.GetString(GoBase64.Decode(data)) : file.Length > 0 ? File.ReadAllText(file)
                : "";
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or FormatException)
        {
            throw tls.Wrong(data.Length > 0 ? what + "Data" : what + "File", e.Message,
                "give the path of a PEM file, or its content in base64");
        }
    }
}
