using System.Runtime.InteropServices;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Node.Runtime;
using Kapell.Storage;

namespace Kapell.Node.Images;

/// <summary>Builds the images that a first cluster needs without any registry: pause, busybox and nginx, from Debian's packages.</summary>
internal static class ImageBuilder
{
    public const string PauseReference = ContainerdConfig.PauseImage;
    public const string BusyboxReference = "docker.io/library/busybox:latest";
    public const string NginxReference = "docker.io/library/nginx:latest";
    public const string SearchPath = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
    private const int Executable = 0b111_101_101;

    /// <summary>
    /// A wrapper for wget. Debian's busybox wget crashes on the option -T, which many examples use, so the wrapper applies that timeout to
    /// the whole download with <c>timeout</c>.
    /// </summary>
    private const string WgetScript = """
        #!/bin/sh
        n=$#; limit=
        while [ "$n" -gt 0 ]; do
          a=$1; shift; n=$((n - 1))
          case $a in
            -T|--timeout) limit=$1; shift; n=$((n - 1));;
            -T*) limit=${a#-T};;
            --timeout=*) limit=${a#*=};;
            *) set -- "$@" "$a";;
          esac
        done
        [ -n "$limit" ] || exec busybox wget "$@"
        timeout "$limit" busybox wget "$@"; code=$?
        [ "$code" -lt 124 ] || { echo "wget: download timed out" >&2; code=1; }
        exit "$code"

        """;

    private static readonly string[] Packages = ["busybox", "nginx-common"];

    private static string Triplet => RuntimeInformation.OSArchitecture == Architecture.Arm64 ? "aarch64-linux-gnu" : "x86_64-linux-gnu";

    private static string Loader =>
        RuntimeInformation.OSArchitecture == Architecture.Arm64 ? "lib/ld-linux-aarch64.so.1" : "lib64/ld-linux-x86-64.so.2";

    /// <summary>The references of the images that <see cref="BuildAllAsync"/> builds.</summary>
    public static IReadOnlyList<string> References { get; } = [PauseReference, BusyboxReference, NginxReference];

    /// <summary>Adds the default PATH to an image's variables. Of two values for one name, the last counts.</summary>
    public static IEnumerable<string> WithSearchPath(IEnumerable<string> variables) =>
        variables.Prepend(SearchPath).GroupBy(static v => v.Split('=')[0]).Select(static same => same.Last());

    public static string PauseFile(string folder) => Path.Combine(folder, "pause.tar");

    /// <summary>Builds the pause image for x86-64. It needs no download, so that a sandbox can always start.</summary>
    public static void BuildPause(string folder)
    {
        Directory.CreateDirectory(folder);
        WritePause(PauseFile(folder), PauseReference);
    }

    /// <summary>Writes the sandbox image for x86-64 under any name.</summary>
    public static void WritePause(string path, string reference) => ImageArchive.Write(path, reference, new JsonObject
    {
        ["Entrypoint"] = new JsonArray("/pause"), ["User"] = "65535:65535",
    }, [LayerEntry.File("pause", PauseProgram.Build(), Executable)]);

    public static async Task BuildAllAsync(string folder, TextWriter output, CancellationToken stopping)
    {
        Directory.CreateDirectory(folder);
        using DebianPackages packages = new();
        output.WriteLine($"fetching Debian packages: {string.Join(' ', Packages)}, nginx and its libraries");
        await packages.FetchAsync(Packages, "nginx", stopping);
        if (RuntimeInformation.OSArchitecture == Architecture.X64)
        {
            BuildPause(folder);
        }
        else
        {
            ImageArchive.Write(PauseFile(folder), PauseReference, new JsonObject
            {
                ["Entrypoint"] = new JsonArray("/bin/busybox", "sh", "-c",
                    "trap 'exit 0' TERM INT; while :; do sleep 3600 & wait $!; done"),
            }, await BaseAsync(packages, stopping));
        }

        output.WriteLine("built " + PauseReference);
        List<LayerEntry> basis = await BaseAsync(packages, stopping);
        ImageArchive.Write(Path.Combine(folder, "busybox.tar"), BusyboxReference, new JsonObject
        {
            ["Env"] = new JsonArray(SearchPath), ["Cmd"] = new JsonArray("sh"),
        }, basis);
        output.WriteLine("built " + BusyboxReference);
        ImageArchive.Write(Path.Combine(folder, "nginx.tar"), NginxReference, new JsonObject
        {
            ["Env"] = new JsonArray(SearchPath),
            ["Cmd"] = new JsonArray("/usr/sbin/nginx", "-g", "daemon off;"),
            ["ExposedPorts"] = new JsonObject { ["80/tcp"] = new JsonObject() },
            ["StopSignal"] = "SIGQUIT",
        }, [.. basis, .. await NginxAsync(packages, basis, stopping)]);
        output.WriteLine("built " + NginxReference);
    }

    /// <summary>
    /// The base layer: busybox, the C library, users and resolver settings. Busybox is linked dynamically, because the static one crashes
    /// on DNS lookups.
    /// </summary>
    private static async Task<List<LayerEntry>> BaseAsync(DebianPackages packages, CancellationToken stopping)
    {
        List<LayerEntry> layer = [];
        foreach (string directory in new[]
        {
            "bin", "sbin", "dev", "etc", "home", "lib", "lib/" + Triplet, "lib64", "proc", "root", "run", "sys", "usr", "usr/bin",
            "usr/sbin", "var", "var/log", "var/www",
        })
        {
            layer.Add(LayerEntry.Directory(directory));
        }

        layer.Add(LayerEntry.Directory("tmp", 0b1_111_111_111));
        layer.Add(LayerEntry.Link("var/run", "/run"));
        layer.Add(LayerEntry.File("bin/busybox", await File.ReadAllBytesAsync(packages.Program("busybox"), stopping), Executable));
        ProcessResult applets = await HostProcess.MustRunAsync(packages.Program("busybox"), ["--list"], "the package busybox is damaged",
            stopping);
        foreach (string applet in applets.Output.Split('\n', StringSplitOptions.RemoveEmptyEntries)
            .Where(static a => a is not ("busybox" or "wget")))
        {
            layer.Add(LayerEntry.Link("bin/" + applet, "busybox"));
        }

        layer.Add(LayerEntry.File("bin/wget", Encoding.UTF8.GetBytes(WgetScript), Executable));
        layer.Add(LayerEntry.File(Loader, packages.Find(Path.GetFileName(Loader)), Executable));
        AddLibraries(layer, packages, "libc.so.6", "libresolv.so.2", "libnss_files.so.2", "libnss_dns.so.2");
        layer.Add(LayerEntry.Text("etc/passwd",
            "root:x:0:0:root:/root:/bin/sh\ndaemon:x:1:1:daemon:/usr/sbin:/bin/false\nnginx:x:101:101:nginx:/nonexistent:/bin/false\n" +
            "nobody:x:65534:65534:nobody:/home:/bin/false\n"));
        layer.Add(LayerEntry.Text("etc/group", "root:x:0:\ndaemon:x:1:\nnginx:x:101:\nnobody:x:65534:\n"));
        layer.Add(LayerEntry.Text("etc/nsswitch.conf", "hosts: files dns\n"));
        return layer;
    }

    private static async Task<List<LayerEntry>> NginxAsync(DebianPackages packages, List<LayerEntry> basis, CancellationToken stopping)
    {
        List<LayerEntry> layer = [];
        foreach (string directory in new[]
        {
            "var/log/nginx", "var/lib", "var/lib/nginx", "usr/share", "usr/share/nginx", "usr/share/nginx/html", "etc/nginx",
            "etc/nginx/conf.d",
        })
        {
            layer.Add(LayerEntry.Directory(directory));
        }

        layer.Add(LayerEntry.File("usr/sbin/nginx", File.ReadAllBytes(packages.Program("nginx")), Executable));
        IReadOnlyList<string> libraries = await packages.LoadedByAsync("nginx", Path.GetFileName(Loader), stopping);
        AddLibraries(layer, packages, [.. libraries.Where(l => !basis.Exists(b => Path.GetFileName(b.Path) == l))]);
        layer.Add(LayerEntry.File("etc/nginx/mime.types", packages.Find("mime.types")));
        layer.Add(LayerEntry.Text("etc/nginx/nginx.conf", """
            user nginx;
            worker_processes auto;
            error_log /dev/stderr notice;
            pid /run/nginx.pid;
            events { worker_connections 1024; }
            http {
                include /etc/nginx/mime.types;
                default_type application/octet-stream;
                access_log /dev/stdout;
                sendfile on;
                keepalive_timeout 65;
                include /etc/nginx/conf.d/*.conf;
            }

            """));
        layer.Add(LayerEntry.Text("etc/nginx/conf.d/default.conf", """
            server {
                listen 80;
                server_name localhost;
                location / { root /usr/share/nginx/html; index index.html index.htm; }
            }

            """));
        layer.Add(LayerEntry.Text("usr/share/nginx/html/index.html",
            "<!DOCTYPE html>\n<html><head><title>Welcome to nginx!</title></head><body><h1>Welcome to nginx!</h1></body></html>\n"));
        return layer;
    }

    private static void AddLibraries(List<LayerEntry> layer, DebianPackages packages, params string[] names)
    {
        foreach (string name in names)
        {
            layer.Add(LayerEntry.File($"lib/{Triplet}/{name}", packages.Find(name), Executable));
        }
    }
}
