using System.Globalization;
using System.Text.RegularExpressions;
using Kapell.Base;
using Kapell.Client;

namespace Kapell.Component.Settings;

/// <summary>The version of Kubernetes that a component reports. Installers such as kubeadm refuse one that is newer than theirs.</summary>
/// <param name="GitVersion">The full version, such as <c>v1.34.3</c>.</param>
/// <param name="EmulatedMinor">From <c>--emulated-version</c>; else the same as <paramref name="Minor"/>.</param>
public sealed partial record ReportedVersion(string GitVersion, int Minor, int EmulatedMinor)
{
    /// <summary>The environment variable equivalent to <c>--version=vX.Y.Z</c>, for when an installer generates the command line.</summary>
    public const string Variable = "KAPELL_KUBERNETES_VERSION";

    /// <summary>The version that this program implements.</summary>
    public static ReportedVersion Own { get; } = Parse(KubernetesVersion.Reported, "the program's version");

    /// <summary>The version that <see cref="Variable"/> names, else <see cref="Own"/>.</summary>
    /// <exception cref="FlagException">The variable's value is not a valid version.</exception>
    public static ReportedVersion OfProcess() =>
        Environment.GetEnvironmentVariable(Variable) is { Length: > 0 } text ? Parse(text, Variable) : Own;

    /// <summary>Parses a version such as <c>v1.34.3</c>, with an optional pre-release or build suffix.</summary>
    /// <param name="source">The flag or variable to name in an error message.</param>
    /// <exception cref="FlagException">The text is not of the form v1.X.Y.</exception>
    public static ReportedVersion Parse(string text, string source)
    {
        Match match = Form().Match(text);
        int minor = match.Success ? int.Parse(match.Groups[1].ValueSpan, CultureInfo.InvariantCulture)
            : throw new FlagException($"{source}: \"{text}\" is not a Kubernetes version; write it as v1.34.3");
        return new ReportedVersion(text, minor, minor);
    }

    [GeneratedRegex(@"^v1\.([0-9]{1,3})\.[0-9]{1,3}([-+][0-9A-Za-z.+-]+)?\z")]
    private static partial Regex Form();
}
