namespace Kapell.Core.PodSecurity;

/// <summary>Checks one aspect of a pod. Returns null if the pod complies.</summary>
internal delegate Violation? Look(PodShape pod);

/// <summary>One check of the Pod Security Standards, in all its versions.</summary>
/// <param name="Name">Upstream's ID of the check.</param>
/// <param name="Level">The lowest level at which the check applies.</param>
/// <param name="Versions">Each implementation with the first minor version that it applies to, oldest first.</param>
/// <param name="Replaces">The baseline check that this stricter one overrides at the restricted level.</param>
internal sealed record SecurityCheck(string Name, SecurityLevel Level, (int From, Look Look)[] Versions, string? Replaces = null)
{
    public Look? At(int minor) => Versions.LastOrDefault(v => v.From <= minor).Look;
}
