using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Machinery;
using Kapell.Machinery.Settings;

namespace Kapell.Client;

/// <summary>
/// A kubeconfig file: clusters, users, contexts and the current context. Relative paths are resolved against the file's folder. Exec and
/// auth-provider plugins and <c>proxy-url</c> are refused with an error.
/// </summary>
/// <remarks>Kubernetes: client-go/tools/clientcmd/api/v1</remarks>
public sealed class Kubeconfig
{
    // Names may be any scalar: `kapell kubeconfig --user 101` writes the name without quotes.
    private static readonly SettingsShape Shape = SettingsShape.Of("""
        apiVersion: '|v1'
        kind: '|Config'
        current-context: scalar
        preferences: {colors: bool, extensions: any}
        extensions: any
        contexts: [{name: scalar, context: {cluster: scalar, user: scalar, namespace: string, extensions: any}}]
        clusters:
        - name: scalar
          cluster: {server: string, tls-server-name: string, insecure-skip-tls-verify: bool, certificate-authority: string,
            certificate-authority-data: string, proxy-url: string, disable-compression: bool, extensions: any}
        users:
        - name: scalar
          user: {client-certificate: string, client-certificate-data: string, client-key: string, client-key-data: string, token: string,
            tokenFile: string, username: string, password: string, as: string, as-uid: string, as-groups: [string],
            as-user-extra: {'*': [string]}, auth-provider: {'*': any}, exec: {'*': any}, extensions: any}
        """);

    private static readonly string[] ImpersonationFields = ["as", "as-uid", "as-groups", "as-user-extra"];
    private readonly SettingsDocument _file;
    private readonly JsonObject _root;
    private readonly string _folder;

    private Kubeconfig(SettingsDocument file, string folder)
    {
        if (file.IsEmpty)
        {
            throw new KubeconfigException(
                "invalid configuration: no configuration has been provided, try setting KUBERNETES_MASTER environment variable");
        }

        // Like kubectl, ignore unknown fields and take the last of duplicate ones: many tools write this file.
        (_file, _root, _folder) = (file, file.Read(Shape, warn: static _ => { }), folder);
        foreach (string list in (string[])["clusters", "contexts", "users"])
        {
            HashSet<string> names = new(StringComparer.Ordinal);
            if (_root.Items(list).FirstOrDefault(item => !names.Add(Name(item, "name"))) is { } twice)
            {
                throw file.Wrong(PathOf(twice, "name"), $"duplicate name \"{Name(twice, "name")}\" in list");
            }
        }
    }

    /// <summary>The name of the context that the file selects; empty if it selects none.</summary>
    public string CurrentContext => Name(_root, "current-context");

    /// <summary>Reads a kubeconfig file.</summary>
    /// <exception cref="KubeconfigException">The file is missing, too large or not a valid kubeconfig.</exception>
    public static Kubeconfig Load(string path) => !File.Exists(path)
        ? throw new KubeconfigException($"stat {path}: no such file or directory")
        : Read(() => SettingsDocument.Load(path, File.OpenRead), Path.GetDirectoryName(Path.GetFullPath(path))!);

    /// <summary>Reads the text of a kubeconfig; <paramref name="folder"/> is what relative file names in it are relative to.</summary>
    public static Kubeconfig Parse(string yaml, string folder, string source) =>
        Read(() => SettingsDocument.Parse(source, Encoding.UTF8.GetBytes(yaml)), folder);

    /// <summary>Loads a kubeconfig file and returns the configuration of its current context.</summary>
    public static RestConfig LoadRestConfig(string path) => Load(path).ToRestConfig();

    /// <summary>Returns the client configuration of a context; an empty name selects the current context.</summary>
    /// <exception cref="KubeconfigException">The context, its cluster or its user is missing or invalid.</exception>
    public RestConfig ToRestConfig(string context = "")
    {
        string contextName = context.Length > 0 ? context : CurrentContext;
        JsonObject? contextNode = contextName.Length == 0 ? null : Named("contexts", contextName, "context");
        if (contextNode is null)
        {
            throw new KubeconfigException(contextName.Length == 0
                ? $"invalid configuration: {_file.Source} has no current-context"
                : $"context was not found for specified context: {contextName}");
        }

        string clusterName = Name(contextNode, "cluster");
        JsonObject cluster = Named("clusters", clusterName, "cluster")
            ?? throw new KubeconfigException(
                $"invalid configuration: cluster \"{clusterName}\" was not found for context \"{contextName}\"");
        string userName = Name(contextNode, "user");
        JsonObject user = Named("users", userName, "user") ?? (userName.Length == 0 ? [] :
            throw new KubeconfigException($"invalid configuration: user \"{userName}\" was not found for context \"{contextName}\""));
        RefuseUnsupported(cluster, user, userName);
        string server = cluster.Text("server");
        if (!Uri.TryCreate(server.Contains("://", StringComparison.Ordinal) ? server : "http://" + server, UriKind.Absolute, out Uri? uri)
            || uri.Scheme is not ("http" or "https"))
        {
            throw new KubeconfigException($"invalid configuration: cluster \"{clusterName}\" has no usable server (\"{server}\")");
        }

        bool insecure = cluster.Bool("insecure-skip-tls-verify");
        X509Certificate2Collection? authorities = Authorities(cluster);
        if (insecure && authorities is not null)
        {
            throw new KubeconfigException(
                $"invalid configuration: certificate-authority-data and insecure-skip-tls-verify are both set for cluster "
                    + $"\"{clusterName}\"");
        }

        // Like Go's HTTP client, use a user name and password in the URL if there are no others.
        string[] login = user.Text("username").Length > 0 ? [user.Text("username"), user.Text("password")]
            : [.. uri.UserInfo.Split(':', 2).Select(Uri.UnescapeDataString), ""];
        uri = uri.UserInfo.Length > 0 ? new UriBuilder(uri) { UserName = "", Password = "" }.Uri : uri;
        string ns = contextNode.Text("namespace");
        return new RestConfig
        {
            Server = uri, InsecureSkipTlsVerify = insecure, Authorities = authorities, TlsServerName = cluster.Text("tls-server-name"),
            ClientCertificate = ClientCertificate(user, userName), BearerToken = user.Text("token"),
            BearerTokenFile = FileName(user, "tokenFile"),
            Username = login[0], Password = login[1], Namespace = ns.Length > 0 ? ns : "default", Impersonate = Impersonation(user),
        };
    }

    private static Kubeconfig Read(Func<SettingsDocument> parse, string folder)
    {
        try
        {
            return new Kubeconfig(parse(), folder);
        }
        catch (FormatException e)
        {
            throw new KubeconfigException("error loading config file " + e.Message);
        }
    }

    private void RefuseUnsupported(JsonObject cluster, JsonObject user, string userName)
    {
        if (Array.Find(["exec", "auth-provider"], user.Has) is { } plugin)
        {
            throw Wrong(user, plugin,
                $"user \"{userName}\" uses the credential plugin \"{plugin}\", which is not supported: use a certificate or a token");
        }

        if (cluster.Text("proxy-url").Length > 0)
        {
            throw Wrong(cluster, "proxy-url", "a proxy is not supported: remove the field to connect directly");
        }

        if (user.Text("token").Length > 0 && user.Text("username").Length + user.Text("password").Length > 0)
        {
            throw Wrong(user, "username", "more than one authentication method found: keep either the token or the user name");
        }
    }

    private ImpersonationConfig? Impersonation(JsonObject user)
    {
        // Ignoring a misspelled field would leave the client with the rights of its own credentials.
        if (user.Select(static f => f.Key).Except(ImpersonationFields).FirstOrDefault(static name =>
            name.StartsWith("as", StringComparison.OrdinalIgnoreCase) || name.StartsWith("act-as", StringComparison.OrdinalIgnoreCase)
            || name.StartsWith("impersonat", StringComparison.OrdinalIgnoreCase)) is { } misspelled)
        {
            throw Wrong(user, misspelled, $"unknown field; there are {string.Join(", ", ImpersonationFields)}");
        }

        JsonObject extra = user.Object("as-user-extra") ?? [];
        ImpersonationConfig other = new(user.Text("as"))
        {
            Uid = user.Text("as-uid"), Groups = [.. user.Texts("as-groups")],
            Extra = extra.ToDictionary(static e => e.Key, e => (IReadOnlyList<string>)[.. extra.Texts(e.Key)]),
        };
        if (other.User.Length + other.Uid.Length + other.Groups.Count + extra.Count == 0)
        {
            return null;
        }

        return other.Fault() is { } fault ? throw Wrong(user, "as", fault) : other;
    }

    private X509Certificate2Collection? Authorities(JsonObject cluster)
    {
        string? pem = Pem(cluster, "certificate-authority");
        if (pem is null)
        {
            return null;
        }

        X509Certificate2Collection collection = [];
        try
        {
            collection.ImportFromPem(pem);
        }
        catch (CryptographicException e)
        {
            throw new KubeconfigException($"unable to load root certificates: {e.Message}");
        }

        return collection.Count > 0
            ? collection
            : throw new KubeconfigException("unable to load root certificates: unable to parse bytes as PEM block");
    }

    private X509Certificate2? ClientCertificate(JsonObject user, string userName)
    {
        string? certificate = Pem(user, "client-certificate");
        string? key = Pem(user, "client-key");
        if (certificate is null && key is null)
        {
            return null;
        }

        if (certificate is null || key is null)
        {
            throw new KubeconfigException($"user \"{userName}\" needs both client-certificate and client-key (or their -data forms)");
        }

        try
        {
            return TlsCertificate.FromPem(certificate, key);
        }
        catch (Exception e) when (e is CryptographicException or ArgumentException)
        {
            throw new KubeconfigException($"tls: failed to find or match the certificate and key of user \"{userName}\": {e.Message}");
        }
    }

    /// <summary>Reads a PEM field. The inline <c>-data</c> form takes precedence over the file, as in client-go.</summary>
    private string? Pem(JsonObject node, string field)
    {
        string data = node.Text(field + "-data");
        if (data.Length > 0)
        {
            try
            {
                return Encoding.UTF8.GetString(Convert.FromBase64String(data));
            }
            catch (FormatException)
            {
                throw Wrong(node, field + "-data", "illegal base64 data");
            }
        }

        string path = FileName(node, field);
        if (path.Length == 0)
        {
            return null;
        }

        try
        {
            return File.ReadAllText(path);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new KubeconfigException($"invalid configuration: unable to read {field} {path}: {e.Message}");
        }
    }

    private string FileName(JsonObject node, string field)
    {
        string path = node.Text(field);
        return path.Length == 0 ? "" : Path.Combine(_folder, path);
    }

    private JsonObject? Named(string list, string name, string body) =>
        _root.Items(list).FirstOrDefault(item => Name(item, "name") == name) is { } found ? found.Object(body) ?? [] : null;

    private KubeconfigException Wrong(JsonObject node, string field, string problem) =>
        new($"invalid configuration: {_file.Where(PathOf(node, field))}: {problem}");

    private static string PathOf(JsonObject node, string field) => $"{node.GetPath().TrimStart('$', '.')}.{field}";

    private static string Name(JsonObject node, string field) => node[field]?.ToString() ?? "";
}
