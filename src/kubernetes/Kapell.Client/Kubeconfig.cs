using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Machinery;
using Kapell.Machinery.Settings;

namespace Kapell.Client;

/// <summary>
/// A kubeconfig file: clusters, users, contexts and the current context. Relative paths are resolved against the file's folder. The
/// deprecated auth-provider plugins are refused. An exec plugin is a program that the client runs, so read only files that you trust.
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
            as-user-extra: {'*': [string]}, auth-provider: {'*': any}, extensions: any,
            exec: {apiVersion: string, command: string, args: [string], env: [{name: string, value: string}], installHint: string,
              provideClusterInfo: bool, interactiveMode: '|Never|IfAvailable|Always'}}
        """);

    private static readonly string[] ImpersonationFields = ["as", "as-uid", "as-groups", "as-user-extra"];
    private readonly SettingsDocument _file;
    private readonly JsonObject _root;
    private readonly string _folder;
    private Kubeconfig[] _merged; // this file, then those that it is merged with

    private Kubeconfig(SettingsDocument file, string folder)
    {
        _merged = [this];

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
    public string CurrentContext => _merged.Select(static f => Name(f._root, "current-context")).FirstOrDefault(static n => n != "") ?? "";

    /// <summary>Reads a kubeconfig file.</summary>
    /// <exception cref="KubeconfigException">The file is missing, too large or not a valid kubeconfig.</exception>
    public static Kubeconfig Load(string path) => !File.Exists(path)
        ? throw new KubeconfigException($"stat {path}: no such file or directory")
        : LoadAll([path]);

    /// <summary>
    /// Merges files as kubectl merges those of <c>KUBECONFIG</c>: the first file that has a name, or a current context, decides. Missing
    /// and empty files are skipped.
    /// </summary>
    /// <exception cref="KubeconfigException">No file exists, or one is too large or not a valid kubeconfig.</exception>
    public static Kubeconfig LoadAll(IReadOnlyList<string> paths)
    {
        ArgumentNullException.ThrowIfNull(paths);
        Kubeconfig[] files = [.. paths.Where(File.Exists).Select(static path =>
            Read(() => SettingsDocument.Load(path, File.OpenRead), Path.GetDirectoryName(Path.GetFullPath(path))!))];
        return files.Length > 0 ? Merge(files)
            : throw new KubeconfigException($"stat {string.Join(", ", paths)}: no such file or directory");
    }

    /// <summary>Reads the text of a kubeconfig; <paramref name="folder"/> is what relative file names in it are relative to.</summary>
    public static Kubeconfig Parse(string yaml, string folder, string source) =>
        Merge([Read(() => SettingsDocument.Parse(source, Encoding.UTF8.GetBytes(yaml)), folder)]);

    /// <summary>Loads a kubeconfig file and returns the configuration of its current context.</summary>
    public static RestConfig LoadRestConfig(string path) => Load(path).ToRestConfig();

    /// <summary>Returns the client configuration of a context; an empty name selects the current context.</summary>
    /// <exception cref="KubeconfigException">The context, its cluster or its user is missing or invalid.</exception>
    public RestConfig ToRestConfig(string context = "")
    {
        string contextName = context.Length > 0 ? context : CurrentContext;
        JsonObject? contextNode = contextName.Length == 0 ? null : Named("contexts", contextName, "context")?.Body;
        if (contextNode is null)
        {
            throw new KubeconfigException(contextName.Length == 0
                ? $"invalid configuration: {_file.Source} has no current-context"
                : $"context was not found for specified context: {contextName}");
        }

        string clusterName = Name(contextNode, "cluster");
        (Kubeconfig clusterFile, JsonObject cluster) = Named("clusters", clusterName, "cluster")
            ?? throw new KubeconfigException(
                $"invalid configuration: cluster \"{clusterName}\" was not found for context \"{contextName}\"");
        string userName = Name(contextNode, "user");
        (Kubeconfig userFile, JsonObject user) = Named("users", userName, "user") ?? (userName.Length == 0 ? (this, []) :
            throw new KubeconfigException($"invalid configuration: user \"{userName}\" was not found for context \"{contextName}\""));
        userFile.RefuseUnsupported(user, userName);
        string server = cluster.Text("server");
        if (!Uri.TryCreate(server.Contains("://", StringComparison.Ordinal) ? server : "http://" + server, UriKind.Absolute, out Uri? uri)
            || uri.Scheme is not ("http" or "https"))
        {
            throw new KubeconfigException($"invalid configuration: cluster \"{clusterName}\" has no usable server (\"{server}\")");
        }

        bool insecure = cluster.Bool("insecure-skip-tls-verify");
        X509Certificate2Collection? authorities = clusterFile.Authorities(cluster);
        if (insecure && authorities is not null)
        {
            throw new KubeconfigException(
                $"invalid configuration: certificate-authority-data and insecure-skip-tls-verify are both set for cluster "
                    + $"\"{clusterName}\"");
        }

        // Like Go's HTTP client, use the URL's user name and password unless credentials are configured.
        string[] login = user.Text("username").Length > 0 ? [user.Text("username"), user.Text("password")]
            : [.. uri.UserInfo.Split(':', 2).Select(Uri.UnescapeDataString), ""];
        uri = uri.UserInfo.Length > 0 ? new UriBuilder(uri) { UserName = "", Password = "" }.Uri : uri;
        string ns = contextNode.Text("namespace");
        return new RestConfig
        {
            Server = uri, InsecureSkipTlsVerify = insecure, Authorities = authorities, TlsServerName = cluster.Text("tls-server-name"),
            ClientCertificate = userFile.ClientCertificate(user, userName), BearerToken = user.Text("token"),
            BearerTokenFile = userFile.FileName(user, "tokenFile"), Proxy = clusterFile.Proxy(cluster),
            Username = login[0], Password = login[1], Namespace = ns.Length > 0 ? ns : "default",
            Impersonate = userFile.Impersonation(user), Exec = userFile.Exec(user, cluster, authorities),
        };
    }

    private static Kubeconfig Merge(Kubeconfig[] files)
    {
        if (files.All(static f => f._file.IsEmpty))
        {
            throw new KubeconfigException(
                "invalid configuration: no configuration has been provided, try setting KUBERNETES_MASTER environment variable");
        }

        files[0]._merged = files;
        return files[0];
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

    private void RefuseUnsupported(JsonObject user, string userName)
    {
        if (user.Has("auth-provider"))
        {
            throw Wrong(user, "auth-provider", $"user \"{userName}\" uses the credential plugin \"auth-provider\", which is not supported: "
                + "use an exec plugin, a certificate or a token");
        }

        if (user.Text("token").Length > 0 && user.Text("username").Length + user.Text("password").Length > 0)
        {
            throw Wrong(user, "username", "more than one authentication method found: keep either the token or the user name");
        }
    }

    private Uri? Proxy(JsonObject cluster)
    {
        if (cluster.Text("proxy-url").Length == 0)
        {
            return null;
        }

        return Uri.TryCreate(cluster.Text("proxy-url"), UriKind.Absolute, out Uri? url) && url.Scheme is "http" or "https" or "socks5" ? url
            : throw Wrong(cluster, "proxy-url", "must be a URL that begins with http://, https:// or socks5://");
    }

    private ExecPlugin? Exec(JsonObject user, JsonObject cluster, X509Certificate2Collection? authorities)
    {
        if (user.Object("exec") is not { } exec)
        {
            return null;
        }

        string command = exec.Text("command");
        if (command.Length == 0)
        {
            throw Wrong(exec, "command", "must name the program of the exec plugin");
        }

        if (exec.Text("apiVersion") is not (ExecPlugin.V1 or ExecPlugin.V1Beta1))
        {
            throw Wrong(exec, "apiVersion", $"must be {ExecPlugin.V1} or {ExecPlugin.V1Beta1}");
        }

        if (exec.Text("interactiveMode") == "Always")
        {
            throw Wrong(exec, "interactiveMode", "this client gives a plugin no terminal: log in with kubectl, and write IfAvailable");
        }

        return new ExecPlugin(Path.GetFileName(command) == command ? command : FileName(exec, "command"))
        {
            ApiVersion = exec.Text("apiVersion"), Arguments = [.. exec.Texts("args")], InstallHint = exec.Text("installHint"),
            Environment = [.. exec.Items("env").Select(static e => KeyValuePair.Create(e.Text("name"), e.Text("value")))],
            Cluster = exec.Bool("provideClusterInfo") ? KubeObject.From(ClusterInfo(cluster, authorities)) : null,
        };
    }

    private static JsonObject ClusterInfo(JsonObject cluster, X509Certificate2Collection? authorities)
    {
        JsonObject info = new(cluster.Where(static f => f.Key is "server" or "tls-server-name" or "insecure-skip-tls-verify" or "proxy-url")
            .Select(static f => KeyValuePair.Create(f.Key, f.Value?.DeepClone())));
        info["certificate-authority-data"] =
            authorities is null ? null : Convert.ToBase64String(Encoding.ASCII.GetBytes(authorities.ExportCertificatePems()));
        info["config"] = cluster.Items("extensions")
            .FirstOrDefault(static e => e.Text("name") == "client.authentication.k8s.io/exec")?["extension"]?.DeepClone();
        return info;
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
                return Encoding.UTF8.GetString(GoBase64.Decode(data));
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

    private (Kubeconfig File, JsonObject Body)? Named(string list, string name, string body)
    {
        foreach (Kubeconfig file in _merged)
        {
            if (file._root.Items(list).FirstOrDefault(item => Name(item, "name") == name) is { } found)
            {
                return (file, found.Object(body) ?? []);
            }
        }

        return null;
    }

    private KubeconfigException Wrong(JsonObject node, string field, string problem) =>
        new($"invalid configuration: {_file.Where(PathOf(node, field))}: {problem}");

    private static string PathOf(JsonObject node, string field) => $"{node.GetPath().TrimStart('$', '.')}.{field}";

    private static string Name(JsonObject node, string field) => node[field]?.ToString() ?? "";
}
