using Kapell.Kubelet.Files;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>A folder for one test, with files and programs in it.</summary>
internal sealed class ScratchFolder : IDisposable
{
    public string Path { get; } = Directory.CreateTempSubdirectory("kapell-node-").FullName;

    public string this[string name] => System.IO.Path.Combine(Path, name);

    public string Write(string name, string text)
    {
        Directory.CreateDirectory(System.IO.Path.GetDirectoryName(this[name])!);
        File.WriteAllText(this[name], text);
        return this[name];
    }

    /// <summary>
    /// Writes an executable script through a shell: if this process had the file open while another test forked, running it would fail with
    /// ETXTBSY.
    /// </summary>
    public Task ProgramAsync(string name, string script) => new HostPrograms("").RunAsync(
        "sh", ["-c", "cat > \"$0\"; chmod +x \"$0\"", this[name]], CancellationToken.None, $"#!/bin/sh\ncd {Path}\n{script}\n");

    public void Dispose() => Directory.Delete(Path, recursive: true);
}
