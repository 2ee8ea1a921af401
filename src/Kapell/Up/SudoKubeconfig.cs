using System.ComponentModel;
using System.Diagnostics;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Machines;
using Kapell.Node.Runtime;
using Kapell.Storage;

namespace Kapell.Cli.Up;

/// <summary>
/// Gives the user who called sudo a kubeconfig, in a folder below <c>~/.kube</c>, and the machine's usual cluster also as a missing
/// <c>~/.kube/config</c>. Both only name the files with the certificates, so a renewal never touches what the user may have edited. A
/// shell of that user writes them, because root must not follow the links in a user's home.
/// </summary>
internal sealed class SudoKubeconfig(string user, ClusterOptions options, TextWriter output)
{
    private readonly ClusterLayout _layout = new(options.DataDir);
    private string _written = "", _path = "";

    /// <returns>Null unless another user has called sudo.</returns>
    public static SudoKubeconfig? OfCaller(ClusterOptions options, TextWriter output) =>
        Platform.IsLinux && Environment.IsPrivilegedProcess && Environment.GetEnvironmentVariable("SUDO_USER") is { Length: > 0 } user
            && user != "root" ? new SudoKubeconfig(user, options, output) : null;

    /// <summary>Writes the files if the certificates have changed. A failure is said once for them.</summary>
    /// <returns>The path of the kubeconfig to use.</returns>
    public async Task<string> ShareAsync(CancellationToken stopping)
    {
        Dictionary<string, string> variables = new()
        {
            ["CA"] = await File.ReadAllTextAsync(_layout.PkiFile("ca.crt"), stopping),
            ["CERTIFICATE"] = await File.ReadAllTextAsync(_layout.PkiFile("admin.crt"), stopping),
            ["KEY"] = await File.ReadAllTextAsync(_layout.PkiFile("admin.key"), stopping),
        };
        string all = string.Concat(variables.Values);
        if (all != _written)
        {
            _written = all;
            try
            {
                _path = await WriteAsync(variables, stopping);
            }
            catch (Exception e) when (e is IOException or Win32Exception or UpException)
            {
                _path = _layout.Kubeconfig;
                output.WriteLine($"  {VisibleText.Line($"{user} gets no kubeconfig: {e.Message}")}\n  next: sudo kapell kubeconfig >FILE");
            }
        }

        return _path;
    }

    private async Task<string> WriteAsync(Dictionary<string, string> variables, CancellationToken stopping)
    {
        string[] account = (await HostProcess.RunAsync("getent", ["passwd", "--", user], stopping)).Output.Trim().Split(':');
        if (account is not [_, _, _, _, _, ['/', ..] home, ..])
        {
            throw new IOException("the account has no home folder");
        }

        string name = _layout.DataDir == ClusterLayout.ClusterDataDir && options.SecurePort == 6443 ? "kapell"
            : $"kapell-{_layout.Id}-{options.SecurePort}";
        string folder = Path.Combine(home, ".kube", name);
        string Place(string file) => System.Text.Json.Nodes.JsonValue.Create(Path.Combine(folder, file)).ToJsonString();
        ProcessStartInfo start = new("/bin/sh", ["-c", ShellScript.Text("user-kubeconfig.sh")])
        {
            UserName = user,
            WorkingDirectory = "/",
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        start.Environment.Clear();
        (variables["PATH"], variables["FOLDER"]) = ("/usr/bin:/bin", folder);
        variables["IS_USUAL"] = _layout.DataDir == ClusterLayout.ClusterDataDir || ConfigFile.IsUsualFor(_layout.DataDir) ? "yes" : "";
        variables["CONFIG"] = $"""
            apiVersion: v1
            kind: Config
            current-context: {name}
            clusters:
            - name: {name}
              cluster:
                server: https://127.0.0.1:{options.SecurePort}
                certificate-authority: {Place("ca.crt")}
            contexts:
            - name: {name}
              context:
                cluster: {name}
                user: {name}
            users:
            - name: {name}
              user:
                client-certificate: {Place("admin.crt")}
                client-key: {Place("admin.key")}

            """;
        foreach ((string variable, string value) in variables)
        {
            start.Environment[variable] = value;
        }

        using Process shell = ChildProcess.Start(start);
        ProcessResult result = await ChildProcess.FinishAsync(shell, "", TimeSpan.FromMinutes(1), stopping);
        return result.ExitCode == 0 ? Path.Combine(folder, "config") : throw new IOException(result.Error.Trim());
    }
}
