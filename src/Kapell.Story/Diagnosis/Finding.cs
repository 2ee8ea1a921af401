namespace Kapell.Story.Diagnosis;

/// <summary>The health of a diagnosed object, from best to worst.</summary>
internal enum Health
{
    Well,

    /// <summary>Not healthy yet, but may recover without intervention.</summary>
    Waiting,
    Ill,
}

/// <summary>The diagnosis of an object.</summary>
/// <param name="Text">A predicate that is printed after the object's name: "cannot get its image x".</param>
/// <param name="Detail">The error message of the component that refused or failed; may be empty.</param>
/// <param name="Next">A suggested command or next step; may be empty.</param>
internal sealed record Finding(Health Health, string Text, string Detail = "", string Next = "");
