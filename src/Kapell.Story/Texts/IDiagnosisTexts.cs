namespace Kapell.Story.Texts;

/// <summary>
/// The texts of diagnoses in one language. As an interface, it makes a missing translation a compile error. Object names and cluster
/// messages are inserted untranslated.
/// </summary>
internal interface IDiagnosisTexts
{
    string Runs { get; }

    string Done { get; }

    string Starting { get; }

    string IsDeleted(string finalizers);

    string Gated(string gates);

    string NoRoom { get; }

    string Tainted { get; }

    string ClaimMissing { get; }

    string NoNodeFits { get; }

    string NodeGone(string node);

    /// <param name="reason">The pod's status.reason, such as Evicted; may be empty.</param>
    string PodFailed(string reason);

    string ImageMissing(string image);

    string ConfigMissing { get; }

    string CommandFails(string container);

    string OutOfMemory(string container);

    string ProbeFails(string container);

    string NotReady(string container);

    string Crashes(string container, long code);

    string VolumeMissing { get; }

    string PodsRun(long ready, long wanted);

    string QuotaExceeded { get; }

    string AdmissionRefuses { get; }

    string PodIs(string pod, string finding);

    string Serves(int addresses);

    string NoSelector { get; }

    string SelectsNothing(string selector);

    string Bound(string volume);

    string WaitsForPod { get; }

    string NoClass(string name);

    string NoVolume { get; }

    string NodeReady { get; }

    string NodeSilent { get; }

    string NodeClosed { get; }

    string NodePressed(string condition);

    string Exists { get; }

    string WasDeleted { get; }
}
