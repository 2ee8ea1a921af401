using System.Reflection;
using Xunit;

namespace Kapell.TestKit;

/// <summary>Finds the programs that tests run.</summary>
public static class Programs
{
    /// <summary>The program under test: <c>KAPELL_PROGRAM</c>, else the build of this checkout.</summary>
    public static string Kapell { get; } = Variable("KAPELL_PROGRAM") ?? Built("src/Kapell", "kapell");

    /// <summary>The etcd in <c>PATH</c>, which is Debian's in CI, or null.</summary>
    public static string? Etcd { get; } = OnPath("etcd");

    public static string? Etcdctl { get; } = OnPath("etcdctl");

    /// <summary>The folder of upstream's programs: <c>KAPELL_UPSTREAM</c>, else where <c>./test</c> installs them.</summary>
    public static string UpstreamFolder { get; } = Variable("KAPELL_UPSTREAM") ?? Checkout.PathOf("artifacts/upstream/bin");

    /// <summary>The folder of the archives that <c>kapell images build</c> makes: <c>KAPELL_IMAGES</c>, else its default.</summary>
    public static string ImagesFolder { get; } = Variable("KAPELL_IMAGES") ?? "/var/lib/kapell/images";

    /// <summary>Returns the path of an upstream program, such as kube-apiserver or consul, or skips the test.</summary>
    /// <remarks>A skip in a fixture fails its tests: call this from the test itself.</remarks>
    public static string Upstream(string name)
    {
        string path = Path.Combine(UpstreamFolder, name);
        Assert.SkipUnless(File.Exists(path), $"needs upstream's {name}: set KAPELL_UPSTREAM, or install micromamba and run ./test");
        return path;
    }

    /// <summary>Skips the test unless all of these programs are in <c>PATH</c>.</summary>
    public static void Require(params string[] names)
    {
        foreach (string name in names)
        {
            Assert.SkipWhen(OnPath(name) is null, $"needs {name}");
        }
    }

    /// <summary>Returns the path of a project's executable, in the configuration that the tests were built in.</summary>
    public static string Built(string project, string name)
    {
        string configuration = typeof(Programs).Assembly.GetCustomAttribute<AssemblyConfigurationAttribute>()!.Configuration;
        return Checkout.PathOf($"{project}/bin/{configuration}/net11.0/{name}");
    }

    /// <summary>Returns the path of a program in <c>PATH</c>, or null.</summary>
    public static string? OnPath(string name) => (Variable("PATH") ?? "").Split(':', StringSplitOptions.RemoveEmptyEntries)
        .Select(folder => Path.Combine(folder, name))
        .FirstOrDefault(File.Exists);

    private static string? Variable(string name) => Environment.GetEnvironmentVariable(name) is { Length: > 0 } value ? value : null;
}
