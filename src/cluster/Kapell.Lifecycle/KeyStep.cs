namespace Kapell.Lifecycle;

/// <summary>
/// The steps of a key rotation. All servers complete a step before any begins the next, so that each trusts the keys that the others use.
/// </summary>
internal enum KeyStep
{
    None,

    /// <summary>The new keys are accepted beside the present ones, which still sign and encrypt.</summary>
    Trust,

    /// <summary>The new keys sign and encrypt. The former ones are still accepted.</summary>
    Use,

    /// <summary>The former keys are rejected.</summary>
    Retire,
}
